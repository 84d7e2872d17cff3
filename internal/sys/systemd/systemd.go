// Package systemd reports the daemon's state to the service manager, if one is listening, and
// delays restarts after repeated failures.
package systemd

import (
	"errors"
	"os"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/display"
)

// A Manager receives the daemon's state.
type Manager interface {
	Ready()
	Reloading()
	Stopping()
	// Alive feeds the watchdog once. It is for times when no ownership loop is running.
	Alive()
	// Status sets the line that "systemctl status" shows.
	Status(text string)
	// Waiting reports the daemon as started, with the reason that it cannot work yet, so that
	// "systemctl start" does not block.
	Waiting(text string)
	// Listens reports whether a service manager has started this process.
	Listens() bool
}

// Socket is the Manager at NOTIFY_SOCKET. It ignores errors, which only mean that no service
// manager is listening.
type Socket struct{}

func (Socket) Ready() {
	shown.Lock()
	defer shown.Unlock()
	notify(sd.SdNotifyReady + "\n" + statusField(shown.text))
	forgetFailures()
}

func (Socket) Reloading()          { notify(sd.SdNotifyReloading) }
func (Socket) Alive()              { notify(sd.SdNotifyWatchdog) }
func (Socket) Waiting(text string) { notify(sd.SdNotifyReady + "\n" + statusField(text)) }
func (Socket) Listens() bool       { return listens() }

// Stopping also turns the watchdog off, because no ownership loop is left to feed it. systemd does that itself when a
// stop begins, but starts it again if a loop has fed it since. TimeoutStopSec limits the rest.
func (Socket) Stopping() { notify(sd.SdNotifyStopping + "\nWATCHDOG_USEC=0") }

func (Socket) Status(text string) {
	shown.Lock()
	defer shown.Unlock()
	shown.text = text
	notify(statusField(text))
}

// maxStatus is the longest status, in characters. systemd ignores a whole message of over 4096 bytes, with its READY=1.
const maxStatus = 500

func statusField(text string) string {
	return "STATUS=" + display.Truncate(display.Blank(text, ""), maxStatus)
}

// shown is the last text of Status. Ready replaces the text of Waiting with it, and must not lose it
// at the end of a reload.
var shown struct {
	sync.Mutex
	text string
}

func listens() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

// notifyTimeout bounds the wait for a service manager whose queue is full.
const notifyTimeout = 5 * time.Second

func notify(state string) { _ = send(state, 0) }

// send sends one notification (sd_notify(3)). The library's function can neither time out nor
// decline to wait. With the flag unix.MSG_DONTWAIT a full queue is an error.
func send(state string, flags int) error {
	if !listens() {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	timeout := unix.NsecToTimeval(notifyTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &timeout); err != nil {
		return err
	}
	for {
		err := unix.Sendto(fd, []byte(state), flags, &unix.SockaddrUnix{Name: os.Getenv("NOTIFY_SOCKET")})
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// A Watchdog feeds systemd's watchdog (WatchdogSec in the unit) only after every ownership loop has
// run since the last feed. One hung loop is thus enough to get the daemon restarted.
type Watchdog struct {
	every time.Duration // 0: nobody watches
	feed  func() error  // never blocks

	mu       sync.Mutex
	last     time.Time
	iterated map[string]bool // by group: since last
}

// NewWatchdog returns the daemon's Watchdog.
func NewWatchdog() *Watchdog {
	w := &Watchdog{feed: func() error { return send(sd.SdNotifyWatchdog, unix.MSG_DONTWAIT) }, iterated: make(map[string]bool)}
	if interval, err := sd.SdWatchdogEnabled(false); err == nil && interval > 0 {
		w.every = interval / 3
	}
	return w
}

// Watched reports whether the service manager kills a daemon that stops feeding the watchdog.
func (w *Watchdog) Watched() bool { return w.every > 0 }

// Beat is called by a group's loop in each iteration.
func (w *Watchdog) Beat(group string) {
	if w.every == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.iterated[group] = true
	w.feedLocked()
}

// Forget is called when a group has ended.
func (w *Watchdog) Forget(group string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.iterated, group)
}

func (w *Watchdog) feedLocked() {
	now := time.Now()
	if now.Sub(w.last) < w.every {
		return
	}
	for _, iterated := range w.iterated {
		if !iterated {
			return
		}
	}
	if w.feed() != nil {
		return // the next Beat tries again
	}
	w.last = now
	for group := range w.iterated {
		w.iterated[group] = false
	}
}
