package bgp

import (
	"net/netip"
	"time"
)

// A table has the routes that are announced. It decides for how long each stays.
type table struct {
	// linger is how long a route stays after its address was given up. The successor's route
	// arrives in that time, so the routers are never without one.
	linger time.Duration
	routes map[netip.Addr]*route
}

// A route leads to an address of this node.
type route struct {
	group, instance string
	epoch           uint64
	// lease returns the remaining lease time in the route's epoch.
	lease func() time.Duration
	// released: the address was given up before the lease ended.
	released bool
	// until is when the route is withdrawn; the zero value while the address is owned.
	until time.Time
}

func (r *route) owned() bool { return !r.released && r.lease() > 0 }

// own records an instance's addresses in an epoch and gives up its other addresses. It returns the
// addresses to announce: those that are new or have a new epoch.
func (t *table) own(of route, all []netip.Addr) []netip.Addr {
	for _, r := range t.routes {
		if r.group == of.group && r.instance == of.instance {
			r.released = true
		}
	}
	var changed []netip.Addr
	for _, a := range all {
		old := t.routes[a]
		if old == nil || old.epoch != of.epoch || old.group != of.group {
			changed = append(changed, a)
		}
		t.routes[a] = new(of)
	}
	return changed
}

// release gives up addresses that an instance had in a group, unless they have a new owner.
func (t *table) release(group, instance string, all []netip.Addr) {
	for _, a := range all {
		if r := t.routes[a]; r != nil && r.group == group && r.instance == instance {
			r.released = true
		}
	}
}

// step returns the addresses to withdraw now and the time of the next step. That time is zero if
// nothing is pending.
func (t *table) step(now time.Time) (withdraw []netip.Addr, next time.Time) {
	for a, r := range t.routes {
		if r.owned() {
			r.until = time.Time{}
			continue
		}
		if r.until.IsZero() {
			r.until = now.Add(t.linger)
		}
		switch {
		case !now.Before(r.until):
			withdraw = append(withdraw, a)
			delete(t.routes, a)
		case next.IsZero() || r.until.Before(next):
			next = r.until
		}
	}
	return withdraw, next
}
