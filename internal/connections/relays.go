package connections

import (
	"errors"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/vip/guard"
)

// silenceLimit is how long the two nodes of a move keep draining without hearing from each other.
const silenceLimit = 5 * time.Second

const never = time.Duration(math.MaxInt64)

// An arrival is a move to this node whose previous owner still has connections.
type arrival struct {
	from    string
	move    uint32
	chained bool // see offer
	routes  map[netip.Addr]route
	until   time.Duration // renewed by each report
	open    []tcpconn.Flow
}

// A departure is a move away from this node whose connections have not all ended.
type departure struct {
	to     string
	move   uint32
	routes map[netip.Addr]route         // of the addresses that drain
	until  map[netip.Addr]time.Duration // of all addresses that are left
	// staying has the addresses that stay in the kernel until their resets have left. resetUntil lets those out.
	staying    map[netip.Addr]site
	resetUntil map[netip.Addr]time.Duration
	shown      api.Connections // Draining and Until
	// ports are the localPorts of the connections that drain. deciding is set until the proxies were first considered.
	ports    []uint16
	deciding bool
	// byDefault means that no operator has asked for the draining.
	byDefault bool
	// undrained has the addresses that could drain, but for which draining is off, until their resets are counted.
	undrained []netip.Addr
}

// stopWithin returns how long a stopping daemon lets the connections drain.
func (d *departure) stopWithin() time.Duration {
	if d.byDefault {
		return stopbudget.DefaultDrain
	}
	return stopbudget.Drain
}

// groupRelays are the moves of one group. Both are set after a second move.
type groupRelays struct {
	in       *arrival
	out      *departure
	written  map[netip.Addr]guard.Draining
	retained []netip.Addr
}

// entries returns what the guard must do for the moves.
func (g *groupRelays) entries() map[netip.Addr]guard.Draining {
	all := make(map[netip.Addr]guard.Draining)
	if g.in != nil {
		for ip, r := range g.in.routes {
			all[ip] = guard.Draining{Link: r.link, MAC: r.mac, Predecessor: r.peer, RelayUntil: g.in.until, Period: uint64(g.in.move)}
		}
	}
	if g.out != nil {
		for ip, r := range g.out.routes {
			d := all[ip]
			d.Link, d.MAC, d.Source, d.Successor, d.FinishUntil = r.link, r.mac, r.source, r.peer, g.out.until[ip]
			all[ip] = d
		}
		for ip, until := range g.out.resetUntil {
			d := all[ip]
			d.Source, d.ResetUntil = g.out.staying[ip].source, until
			all[ip] = d
		}
	}
	return all
}

// relays keeps the guard and the retained addresses in line with the moves of all groups.
type relays struct {
	cfg Config

	mu     sync.Mutex
	groups map[string]*groupRelays
}

// change applies f to a group's moves, and writes the difference to the kernel.
func (r *relays) change(group string, f func(*groupRelays)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[group]
	if g == nil {
		g = &groupRelays{}
	}
	f(g)
	var errs []error
	want := g.entries()
	for ip := range g.written {
		if _, wanted := want[ip]; !wanted {
			errs = append(errs, r.cfg.Kernel.Drain(ip, guard.Draining{}))
		}
	}
	for ip, d := range want {
		if g.written[ip] != d {
			errs = append(errs, r.cfg.Kernel.Drain(ip, d))
		}
	}
	var retained []netip.Addr
	if g.out != nil {
		retained = slices.SortedFunc(maps.Keys(g.out.staying), netip.Addr.Compare)
	}
	if !slices.Equal(retained, g.retained) {
		r.cfg.Node.Retain(group, retained)
	}
	g.written, g.retained, r.groups[group] = want, retained, g
	if g.in == nil && g.out == nil {
		delete(r.groups, group)
	}
	return errors.Join(errs...)
}

// update is change for callers that cannot react to an error. Every entry has a deadline anyway.
func (r *relays) update(group string, f func(*groupRelays)) {
	if err := r.change(group, f); err != nil {
		r.cfg.Log.Error("cannot update connection draining in the guard", "error", err)
	}
}

func (r *relays) arrive(group string, a *arrival) error {
	a.until = r.cfg.Now() + silenceLimit
	return r.change(group, func(g *groupRelays) { g.in = a })
}

// renew applies a report, and returns whether this node still relays for its move. A node that neither
// owns nor drains gets no segments, so it lets the arrival expire.
func (r *relays) renew(from string, rep report, open []tcpconn.Flow, owning bool) (relaying bool) {
	r.update(rep.Group, func(g *groupRelays) {
		if g.in == nil || g.in.from != from || g.in.move != rep.Move {
			return
		}
		routes := make(map[netip.Addr]route)
		for _, ip := range rep.Draining {
			if at, ok := g.in.routes[ip]; ok {
				routes[ip] = at
			}
		}
		if g.in.routes = routes; len(open) > 0 {
			g.in.open = open
		}
		if owning || g.out != nil && len(g.out.routes) > 0 {
			g.in.until = r.cfg.Now() + silenceLimit
		}
		if relaying = len(routes) > 0; !relaying {
			g.in = nil
		}
	})
	return relaying
}

// expire ends and returns the arrivals that were not renewed, by group. next is when to call it again.
func (r *relays) expire() (expired map[string]*arrival, next time.Duration) {
	expired, next = make(map[string]*arrival), never
	r.mu.Lock()
	for id, g := range r.groups {
		switch {
		case g.in == nil:
		case g.in.until <= r.cfg.Now():
			expired[id], g.in = g.in, nil
		default:
			next = min(next, g.in.until)
		}
	}
	r.mu.Unlock()
	for id := range expired {
		r.update(id, func(*groupRelays) {})
	}
	return expired, next
}

// chain prepares a move to a member, and returns whether this node goes on relaying to a third one. A
// chain has at most three nodes, all different, so it is never a circle.
func (r *relays) chain(group, to string) (chained bool) {
	r.update(group, func(g *groupRelays) {
		if g.in != nil && g.in.from != to && g.in.chained {
			g.in = nil
		}
		chained = g.in != nil && g.in.from != to
	})
	return chained
}

// state reports whether d is the group's newest departure, and whether a third node depends on it.
func (r *relays) state(group string, d *departure) (current, needed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[group]
	current = g != nil && g.out == d
	return current, current && g.in != nil && g.in.from != d.to
}

// progress sums up the departures of a group, or of all if it is "".
func (r *relays) progress(group string) (p api.DrainProgress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, g := range r.groups {
		if g.out == nil || group != "" && group != id {
			continue
		}
		p.Busy, p.Draining = true, p.Draining+g.out.shown.Draining
		p.Resetting, p.Deciding = p.Resetting || len(g.out.undrained) > 0, p.Deciding || g.out.deciding
		if g.out.shown.Until.After(p.Until) {
			p.Until = g.out.shown.Until
		}
	}
	return p
}

// stopWithin returns the longest time of the departures that drain.
func (r *relays) stopWithin() (longest time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.groups {
		if g.out != nil && !g.out.shown.Until.IsZero() {
			longest = max(longest, g.out.stopWithin())
		}
	}
	return longest
}
