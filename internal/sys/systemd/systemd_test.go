package systemd

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil"
)

// The ownership loops feed the watchdog. A service manager that reads nothing
// must not stop them, and gets its feed once it reads again.
func TestLoopsDoNotWaitForTheServiceManager(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	testutil.Must(t, err)
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "3600000000")
	t.Setenv("WATCHDOG_PID", "")
	fill(t, path)
	w, done := NewWatchdog(), make(chan bool)
	go func() {
		w.Beat("default")
		close(done)
	}()
	testutil.Receive(t, done, "the loop to go on")

	fed := make(chan bool, 1)
	go func() {
		for buf := make([]byte, 64); ; {
			n, err := manager.Read(buf)
			if err != nil || string(buf[:n]) == "WATCHDOG=1" {
				fed <- err == nil
				return
			}
		}
	}()
	testutil.Eventually(t, "a feed", func() bool { w.Beat("default"); return len(fed) > 0 })
	if !<-fed {
		t.Error("the socket failed")
	}
}

// The status of a large site lists every instance. systemd would ignore it, and never learn of the start.
func TestLongStatusFitsIntoAMessage(t *testing.T) {
	const most = 4096
	path := filepath.Join(t.TempDir(), "s")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	testutil.Must(t, err)
	defer manager.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("RUNTIME_DIRECTORY", t.TempDir())
	long := "owner " + strings.Repeat("𝄞", most)
	for _, c := range []struct {
		name, want string
		call       func()
	}{
		{"Status", "STATUS=owner ", func() { Socket{}.Status(long) }},
		{"Ready", "READY=1\nSTATUS=owner ", Socket{}.Ready},
		{"Waiting", "READY=1\nSTATUS=owner ", func() { Socket{}.Waiting(long) }},
	} {
		c.call()
		buf := make([]byte, 2*most)
		n, err := manager.Read(buf)
		if err != nil || n > most || !strings.HasPrefix(string(buf[:n]), c.want) {
			t.Errorf("%s sent %d bytes, %.30q..., %v; want at most %d that begin with %q", c.name, n, buf[:n], err, most, c.want)
		}
	}
}

// fill sends datagrams until the socket's queue is full. Each has a sender of its own, because a
// single sender's buffer may be full first.
func fill(t *testing.T, path string) {
	t.Helper()
	for {
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		testutil.Must(t, err)
		err = unix.Sendto(fd, []byte("x"), unix.MSG_DONTWAIT, &unix.SockaddrUnix{Name: path})
		testutil.Must(t, unix.Close(fd))
		if errors.Is(err, unix.EAGAIN) {
			return
		}
		testutil.Must(t, err)
	}
}
