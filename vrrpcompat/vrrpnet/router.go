package vrrpnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// A Sink receives the events that the owner of the addresses must not learn late. The Router calls
// it synchronously. Its methods must not block and must not call the Router.
type Sink interface {
	// Renew reports that an advertisement was sent. A router with the same timing that received it
	// does not take over before until, on CLOCK_BOOTTIME, unless it has a better priority. An owner
	// that goes silent at that time, whatever happens to this process, never answers together with
	// its successor. Renew may be called before the owner knows that this router is master.
	Renew(until time.Duration)
	// Backup reports that this router is not master, even if it was not master before. It must
	// return only when the addresses no longer answer. The other routers are informed after that.
	Backup(reason string)
}

// Config configures a Router. Settings that several parts need are read from one place: version,
// interval and priority from Machine; VRID, family and multicast group from Options; addresses,
// authentication, checksum form and peers from Expect. The source address is that of the socket.
type Config struct {
	Options Options
	Machine vrrpcompat.MachineConfig
	Expect  vrrpcompat.Expect
	Sink    Sink         // may be nil
	Log     *slog.Logger // may be nil
}

// A Router runs one virtual router: a [vrrpcompat.Machine] over a [Conn]. It is in state Initialize
// whenever it has no socket. It is safe for concurrent use, before and during Run, and no method
// other than Run waits for the network.
type Router struct {
	opts    Options
	machine vrrpcompat.MachineConfig // as configured
	sink    Sink
	log     *slog.Logger
	wake    chan struct{} // cap 1: the deadline may have changed
	recheck chan struct{} // cap 1: the interface may have changed

	mu       sync.Mutex
	m        *vrrpcompat.Machine
	expect   vrrpcompat.Expect
	conn     *Conn // nil while there is none
	down     error
	off      bool // Shutdown was called
	closed   bool // Run has ended
	changed  chan struct{}
	counters vrrpcompat.Counters
	notes    notes
	lines    []line
	lastSent sentAdvert
	sequence vrrpcompat.Sequence
	stat     Status // State, Since, Reason and counts; see Status()
}

// sentAdvert is the last advertisement that the router sent.
type sentAdvert struct {
	at       time.Duration
	priority uint8
	ok       bool
}

// NewRouter returns a router that does nothing until Run. The error lists the problems of the
// configuration.
func NewRouter(c Config) (*Router, error) {
	o, e, m := c.Options, c.Expect, c.Machine
	o.Peers = nil
	for _, p := range e.Peers {
		o.Peers = append(o.Peers, p.Address)
	}
	if slices.Contains(e.Addresses.Addresses, o.Source) {
		return nil, fmt.Errorf("%w: source %v: must not be a virtual address", errOptions, o.Source)
	}
	o, err := o.ready()
	errs := []error{err}
	if m.Version != vrrpcompat.V2 && m.Version != vrrpcompat.V3 || m.Version == vrrpcompat.V2 && o.IPv6 {
		errs = append(errs, fmt.Errorf("%w: version %d: must be 2 or 3, and 3 for IPv6", errOptions, m.Version))
	} else if err := vrrpcompat.ValidInterval(m.Version, m.Interval); err != nil {
		errs = append(errs, fmt.Errorf("%w: %w", errOptions, err))
	}
	if m.Priority == 0 {
		errs = append(errs, fmt.Errorf("%w: priority 0: must be 1 to 255", errOptions))
	}
	if m.DownTimerAdverts <= 0 {
		m.DownTimerAdverts = vrrpcompat.DefaultDownTimerAdverts
	}
	e.VRID, e.IPv6, e.Group, e.Version, e.Interval = o.VRID, o.IPv6, o.Group, m.Version, m.Interval
	if err := validAddresses(e, o.IPv6); err != nil {
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	r := &Router{
		opts: o, machine: m, expect: e, sink: c.Sink, log: c.Log,
		wake: make(chan struct{}, 1), recheck: make(chan struct{}, 1),
		m: vrrpcompat.NewMachine(m), changed: make(chan struct{}),
		down: ErrNotStarted,
	}
	if r.sink == nil {
		r.sink = noSink{}
	}
	r.log = cmp.Or(r.log, slog.New(slog.DiscardHandler)).With("vrid", o.VRID)
	r.stat.Since, r.stat.Reason = boottime.Now(), "not started"
	return r, nil
}

// noSink is the Sink that ignores all events.
type noSink struct{}

func (noSink) Renew(time.Duration) {}
func (noSink) Backup(string)       {}

// validAddresses checks that the configuration fits into an advertisement, by encoding one.
func validAddresses(e vrrpcompat.Expect, ipv6 bool) error {
	if vrrpcompat.ValidInterval(e.Version, e.Interval) != nil || e.VRID == 0 {
		return nil // already reported
	}
	any := netip.IPv4Unspecified()
	if ipv6 {
		any = netip.IPv6Unspecified()
	}
	if _, err := advertisement(e, 1).Append(nil, any, any, e.Checksum); err != nil {
		return fmt.Errorf("%w: %w", errOptions, err)
	}
	return nil
}

// advertisement is what a router that is configured for e sends.
func advertisement(e vrrpcompat.Expect, priority uint8) vrrpcompat.Advertisement {
	return vrrpcompat.Advertisement{
		Version: e.Version, VRID: e.VRID, Priority: priority, Interval: e.Interval,
		Addresses: e.Addresses.Addresses, AuthType: e.AuthType, Auth: e.Auth,
	}
}

// Changed returns a channel that is closed at the next change of Status, other than counts and
// times. Call it before Status, so that no change is missed.
func (r *Router) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// Status returns the current state.
func (r *Router) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stat
	s.Priority, s.Entitled, s.Willing = r.m.Priority(), r.m.Entitled(), r.m.Willing(boottime.Now())
	if addr, priority, interval, heardAt, ok := r.m.Master(); ok {
		s.Other = &Speaker{Addr: addr, Priority: priority, Interval: interval, HeardAt: heardAt}
	}
	if addr, since, count, ok := r.m.Duplicate(boottime.Now()); ok {
		s.Duplicate = &Duplicate{Addr: addr, Since: since, Count: count}
	}
	s.Down = r.down
	if c := r.conn; c != nil {
		s.Interface, s.VMAC, s.Source, s.Destinations = c.Interface(), c.VMAC(), c.Source(), c.Destinations()
	}
	s.Received, s.Notes = r.counters, slices.Clone(r.notes)
	return s
}

// SetPriority changes the priority, 1 to 255.
func (r *Router) SetPriority(p uint8) {
	r.step(func(now time.Duration) []vrrpcompat.Action {
		if p != r.m.Priority() {
			r.notify()
		}
		return r.m.SetPriority(now, p)
	})
}

// Reconfigure changes the router's settings and keeps its state, so a master stays master. The
// VRID, family, interface, virtual MAC and Sink must not change. After an error, nothing has
// changed.
func (r *Router) Reconfigure(c Config) error {
	next, err := NewRouter(c)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.unlock()
	next.expect.Source = r.expect.Source
	r.opts, r.machine, r.expect, r.log = next.opts, next.machine, next.expect, next.log
	if !r.closed {
		r.apply(r.m.Reconfigure(boottime.Now(), next.machine))
	}
	r.poke(r.recheck) // other sockets may be needed
	r.poke(r.wake)
	r.notify()
	return nil
}

// SetMembers sets the source addresses of the other cluster members.
func (r *Router) SetMembers(addrs []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.m.SetMembers(addrs)
}

// SetAddresses changes the virtual addresses that are advertised and expected. After an error,
// nothing has changed.
func (r *Router) SetAddresses(addrs []netip.Addr) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(addrs, r.opts.Source) {
		return fmt.Errorf("%w: source %v: must not be a virtual address", errOptions, r.opts.Source)
	}
	e := r.expect
	e.Addresses.Addresses = slices.Clone(addrs)
	if err := validAddresses(e, e.IPv6); err != nil {
		return err
	}
	r.expect = e
	r.poke(r.recheck)
	return nil
}

// options returns the options with the virtual addresses of now.
func (r *Router) options() Options {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.opts
	o.Virtual = slices.Concat(o.Virtual, r.expect.Addresses.Addresses)
	return o
}

// BecomeOwner tells a hybrid router that Raft has made this node the owner. member is true if the last
// master heard is known to be a cluster member. See [vrrpcompat.Machine.BecomeOwner].
func (r *Router) BecomeOwner(member bool) {
	r.step(func(now time.Duration) []vrrpcompat.Action {
		if !r.m.Entitled() {
			r.notify()
		}
		r.receiveAll() // learn the current master first
		return r.m.BecomeOwner(now, member)
	})
}

// LeaveOwner tells a hybrid router that this node is no longer the owner. handedOver is true if a
// cluster member takes over. When it returns, the Sink has been called and any final advertisement
// has been sent.
func (r *Router) LeaveOwner(handedOver bool) {
	r.step(func(now time.Duration) []vrrpcompat.Action {
		if r.m.Entitled() {
			r.notify()
		}
		return r.m.LeaveOwner(now, handedOver)
	})
}

// ResetPreemptDelay calls [vrrpcompat.Machine.ResetPreemptDelay].
func (r *Router) ResetPreemptDelay() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.m.ResetPreemptDelay()
}

// Shutdown leaves the election until Startup. A master calls the Sink and then advertises priority
// 0.
func (r *Router) Shutdown() {
	r.step(func(now time.Duration) []vrrpcompat.Action {
		r.off = true
		return r.leave(now, "shut down")
	})
}

// Startup undoes Shutdown.
func (r *Router) Startup() {
	r.step(func(now time.Duration) []vrrpcompat.Action {
		r.off = false
		return r.start(now)
	})
}

// step does one thing to the machine and what follows from it.
func (r *Router) step(f func(now time.Duration) []vrrpcompat.Action) {
	r.mu.Lock()
	defer r.unlock()
	if r.closed {
		return
	}
	was, ticked := r.m.Deadline()
	r.apply(f(boottime.Now()))
	if at, ticking := r.m.Deadline(); at != was || ticking != ticked { // the owner's loop steps every router in each iteration
		r.poke(r.wake)
	}
}

// start takes the machine out of Initialize if there is a reason to.
func (r *Router) start(now time.Duration) []vrrpcompat.Action {
	if r.off || r.closed || r.conn == nil {
		return nil
	}
	return r.m.Startup(now)
}

// leave takes the machine to Initialize.
func (r *Router) leave(now time.Duration, reason string) []vrrpcompat.Action {
	if r.m.State() == vrrpcompat.Initialize {
		return nil
	}
	actions := r.m.Shutdown(now)
	for i, a := range actions {
		if _, ok := a.(vrrpcompat.BecomeBackup); ok {
			actions[i] = vrrpcompat.BecomeBackup{Reason: reason}
		}
	}
	r.enter(reason)
	return actions
}

func (r *Router) poke(c chan struct{}) {
	wait.Notify(c)
}

// notify tells those who wait on Changed.
func (r *Router) notify() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// A line is a log line that is written after unlocking, so that a slow log cannot delay the router.
type line struct {
	level slog.Level
	text  string
	args  []any
}

func (r *Router) say(level slog.Level, text string, args ...any) {
	r.lines = append(r.lines, line{level, text, args})
}

func (r *Router) unlock() {
	lines, log := r.lines, r.log
	r.lines = nil
	r.mu.Unlock()
	for _, l := range lines {
		log.Log(context.Background(), l.level, l.text, l.args...)
	}
}
