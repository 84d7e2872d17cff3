package grouprunner

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/vrrp"
)

// A node is passive while a keepalived on its machine has the instances, during a migration or its undoing. It votes and
// may lead, but has no address, fence or virtual router. The members would take keepalived's advertisements for a router's.

// A tenancy says which program has the instances. It is replaced, and never changed.
type tenancy struct {
	passive bool
	// fault keeps a passive node from leading, unless it is "".
	fault string
	// masters are the instances of which keepalived was the master when it ended.
	masters []string
}

// BePassive leaves the instances to keepalived. fault keeps this node from leading, unless it is "".
func (s *Set) BePassive(fault string) {
	if old := s.tenancy.Load(); old != nil && old.passive && old.fault == fault {
		return
	}
	s.tenancy.Store(&tenancy{passive: true, fault: fault})
	if s.Inputs != nil { // the set is open
		s.Reconsider()
	}
}

// Succeed ends BePassive. The node continues as the master of some instances, if it owns their groups.
func (s *Set) Succeed(masters []string) {
	s.tenancy.Store(&tenancy{masters: masters})
	s.Reconsider()
}

// HasSucceeded reports whether the view of each owner shows the result of Succeed.
func (s *Set) HasSucceeded() bool {
	return !slices.ContainsFunc(s.All(), func(t *Runner) bool {
		since := time.Duration(t.consent.activeSince.Load())
		return since == 0 || t.Owner.View().LastIteration < since
	})
}

// consent is a group's owner.Consent: its virtual routers, unless the node is passive.
type consent struct {
	*vrrp.Hybrid
	wanted *atomic.Pointer[tenancy]
	// now holds for a whole iteration of the owner's loop, and only that loop uses it.
	now tenancy
	// activeSince is the first iteration in which the node was not passive, as boottime.Now.
	activeSince atomic.Int64
}

// Follow implements owner.Consent.
func (c *consent) Follow(s *state.State, owning bool) {
	was := c.now
	if wanted := c.wanted.Load(); wanted != nil {
		c.now = *wanted
	}
	if c.now.passive {
		c.Bequeath()
		return
	}
	if was.passive {
		c.Inherit(c.now.masters)
	}
	c.Hybrid.Follow(s, owning)
	c.activeSince.CompareAndSwap(0, int64(boottime.Now()))
}

// withhold takes the addresses from a passive node. It reports whether the node is passive.
func (c *consent) withhold(p *owner.Resolved) bool {
	if !c.now.passive {
		return false
	}
	p.Addresses = nil
	if c.now.fault != "" {
		p.Faults = append(p.Faults, c.now.fault)
	}
	return true
}
