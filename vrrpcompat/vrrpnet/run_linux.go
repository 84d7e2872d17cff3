package vrrpnet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vrrpcompat"
)

const (
	// retryOpen is how often a router without a socket tries to get one, besides
	// whenever the kernel says that something has changed.
	retryOpen = time.Second
	// checkPause is the minimum time between two checks of the interface. A host that starts a
	// hundred containers changes links all the time.
	checkPause = 20 * time.Millisecond
)

// pauseAfter returns how long to ignore link events after this error. A failed attempt that changed
// something causes such events itself.
func pauseAfter(err error) time.Duration {
	if err == nil || errors.Is(err, ErrNoInterface) || errors.Is(err, ErrNoSource) {
		return checkPause
	}
	return retryOpen
}

// Run runs the router until ctx ends. It waits for the interface whenever that is unusable. A
// Router can be run only once.
//
// At the end, a master calls the Sink and then advertises priority 0. Run returns when the sockets
// are closed and the virtual MAC interface is removed. The error reports a failure of that
// clean-up.
func (r *Router) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	unsubscribe := host.subscribe(r.recheck)
	defer unsubscribe()
	tasks.Go(func() { r.runTimer(ctx) })
	var kept *vmac.Interface
	tasks.Go(func() { kept = r.maintainConn(ctx, &tasks) })
	<-ctx.Done()

	r.mu.Lock()
	r.apply(r.leave(boottime.Now(), "stopped"))
	r.closed = true
	r.down = errors.New("stopped")
	conn := r.conn
	r.conn = nil
	r.notify()
	r.unlock()
	if conn != nil {
		conn.closeSockets() // ends its reader
	}
	tasks.Wait()
	if kept != nil {
		// Last, as a master's virtual addresses were on it until the Sink was told.
		return kept.Close()
	}
	return nil
}

// runTimer calls the machine whenever its timer expires.
//
// An expired timer does not prove that no advertisement arrived. The process may have been frozen,
// or the machine suspended, while the kernel queued packets. So all waiting packets are handled
// first, under the lock that the reader also needs. A master that a better one has replaced then
// becomes Backup without advertising again, and a Backup whose master did advertise keeps waiting.
// The clock is CLOCK_BOOTTIME, which runs during suspend. The runtime's timers do not, but the
// first packet wakes the reader.
func (r *Router) runTimer(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		r.mu.Lock()
		at, ticking := r.m.Deadline()
		if ticking && at <= boottime.Now() {
			r.receiveAll()
			before := r.outlook()
			r.apply(r.m.Expire(boottime.Now()))
			if r.outlook() != before {
				r.notify()
			}
			at, ticking = r.m.Deadline()
		}
		r.unlock()
		timer.Stop()
		if ticking {
			timer.Reset(at - boottime.Now())
		}
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-r.wake:
		}
	}
}

// read receives from one Conn until it is closed.
func (r *Router) read(ctx context.Context, c *Conn) {
	for {
		// Wait without reading. Packets are read only under the lock, so none is read but unhandled
		// when the timer expires.
		err := c.wait(ctx)
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return
		}
		r.mu.Lock()
		if r.conn != c {
			r.unlock()
			return
		}
		r.receiveAll()
		if err != nil {
			r.poke(r.recheck)
		}
		r.unlock()
		r.poke(r.wake)
		if err != nil {
			select {
			case <-ctx.Done():
				return
			case <-time.After(checkPause):
			}
		}
	}
}

// maintainConn keeps a Conn open while the interface is usable, and takes the machine to Initialize
// while it is not. Only this goroutine queries the kernel, which can be slow, and it holds the lock
// only to apply the result. It returns the remaining virtual MAC interface.
func (r *Router) maintainConn(ctx context.Context, tasks *sync.WaitGroup) (kept *vmac.Interface) {
	var conn *Conn
	for began := time.Now(); ; {
		var err error
		if conn != nil {
			err = conn.check(r.options(), host.locate)
			if errors.Is(err, ErrMoved) || errors.Is(err, ErrNoInterface) || errors.Is(err, ErrNoSource) {
				r.release(conn, err)
				conn.closeSockets()
				conn = nil
			}
			// Any other error means that the query failed, so retry it.
		}
		if conn == nil && ctx.Err() == nil {
			if conn, kept, err = open(r.options(), host.locate, kept, r.logger()); err == nil {
				if !r.install(conn) {
					conn.closeSockets()
					return kept
				}
				tasks.Go(func() { r.read(ctx, conn) })
			} else {
				r.without(err)
			}
		}
		var retry <-chan time.Time
		if errors.Is(err, vmac.ErrTaken) && time.Since(began) < retryOpen {
			// The interface's previous user may be removing it, and the addresses are silent meanwhile.
			retry, err = time.After(checkPause), nil
		} else if err != nil {
			retry = time.After(retryOpen)
		}
		select {
		case <-ctx.Done():
			return kept
		case <-retry:
		case <-r.recheck:
			select {
			case <-ctx.Done():
				return kept
			case <-time.After(pauseAfter(err)):
			}
		}
	}
}

func (r *Router) logger() *slog.Logger {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log
}

// install has the router use a Conn, unless it has ended.
func (r *Router) install(c *Conn) bool {
	r.mu.Lock()
	defer r.unlock()
	if r.closed {
		return false
	}
	r.conn, r.down = c, nil
	r.m.SetSource(c.Source())
	r.expect.Source = c.Source()
	r.lastSent = sentAdvert{}
	r.say(slog.LevelInfo, "VRRP socket open", "interface", c.Interface(), "source", c.Source().String(), "destinations", fmt.Sprint(c.Destinations()))
	r.notify()
	if r.m.State() == vrrpcompat.Master {
		// Only the source address has changed. Advertise it before the other routers miss the old
		// one.
		r.advertise(r.m.Priority())
	}
	r.apply(r.start(boottime.Now()))
	r.poke(r.wake)
	return true
}

// release takes the Conn away from the router. If another can be opened at once, the
// machine goes on: it is the same router with another address.
func (r *Router) release(c *Conn, why error) {
	r.mu.Lock()
	defer r.unlock()
	if r.conn == c {
		r.conn = nil
	}
	if !errors.Is(why, ErrMoved) {
		r.lost(why)
	}
}

// without records that no Conn can be opened.
func (r *Router) without(why error) {
	r.mu.Lock()
	defer r.unlock()
	if !r.closed {
		r.lost(why)
	}
}

func (r *Router) lost(why error) {
	if r.down == nil || r.down.Error() != why.Error() {
		r.down = why
		r.say(slog.LevelWarn, "VRRP socket not open", "error", why)
		r.notify()
	}
	r.apply(r.leave(boottime.Now(), why.Error()))
}
