package vip

import (
	"fmt"
	"net/netip"
)

// A State is the condition of an address on this node.
type State int

// The states of an address. The zero value is the safe one: not in the kernel.
const (
	// StateAbsent means that the address is not in the kernel and need not be.
	StateAbsent State = iota
	// StatePresent means that the Keeper has added the address.
	StatePresent
	// StateWaiting means that the address is owned, but the gate is not valid or the guard is not
	// attached to the link. The Keeper changes nothing.
	StateWaiting
	// StateNoLink means that the address is owned, but its link is missing or, for IPv6, down.
	StateNoLink
	// StateForeign means that other software has configured the address on this link, and the
	// Keeper leaves that copy in place. The address is not owned, or the copy cannot serve.
	StateForeign
	// StateBorrowed means that the address is owned and a foreign copy serves it. The copy is
	// guarded and announced like the Keeper's own. It stays after a release, silenced by the guard.
	StateBorrowed
	// StateFailed means that the address is owned but cannot be added. The Keeper retries.
	StateFailed
	// StateRemoving means that the address is still in the kernel although it is not owned or
	// belongs elsewhere. The Keeper retries the deletion. This is the most serious state.
	StateRemoving
	// StateDraining means that the address is not owned, but stays for its connections. See
	// Holding.Retain.
	StateDraining
)

var stateNames = [...]string{"absent", "present", "waiting", "no-link", "foreign", "borrowed", "failed", "removing", "draining"}

func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return fmt.Sprintf("State(%d)", int(s))
	}
	return stateNames[s]
}

// A linkAddr is one address on one link in the kernel.
type linkAddr struct {
	link   int
	prefix netip.Prefix
}

// A view is the input of decide for one wanted address at one instant.
type view struct {
	own  bool // the group is owned and the address is in its list
	gate bool // the gate is valid
	is6  bool
	// retained means that the address may stay without being owned.
	retained bool
	// link is nil if the interface linkName does not exist.
	linkName string
	link     *Link
	// ours are the copies of this IP that are provably ours. foreign is another program's copy on
	// the wanted link, or invalid.
	ours    []linkAddr
	foreign netip.Prefix
	// unguarded is why the foreign copy cannot be armed, and mute is why the kernel does not answer
	// for it. Each is empty if it does not apply.
	unguarded, mute string
	// target is the wanted link and prefix. put means that this process added the address there, as
	// it is wanted now.
	target linkAddr
	put    bool
	// changed means that the address at target is now wanted with another label, scope or broadcast
	// address, which the kernel cannot change in place.
	changed bool
	// reform means that this process added the address as wanted, but the link's own addresses now
	// call for another form (see kernelForm).
	reform bool
	// behind means that a foreign address was added to the link after ours, so ours would be the
	// source of the machine's own traffic.
	behind bool
}

// deletion returns the command that removes the foreign copy.
func (v view) deletion() string {
	return fmt.Sprintf("ip address del %s dev %s # also from the network configuration; if keepalived manages it, stop keepalived instead", v.foreign, v.linkName)
}

// A step is what to do about one address.
type step struct {
	remove  []linkAddr // first
	add     bool       // the address is not there
	adopt   bool       // the address is there and ours, but must be rewritten
	requeue bool       // the address must be added anew, behind the link's other addresses
	guard   bool       // a foreign copy must be armed
	borrow  bool       // the foreign copy is to serve; guard is set too
	state   State      // the state before the step is performed
	why     string     // for the operator; empty if all is well
}

// decide is the whole policy for adding and removing an address.
func decide(v view) step {
	if !v.own {
		s := step{remove: v.ours}
		switch {
		case v.retained && v.put && len(v.ours) == 1:
			return step{state: StateDraining}
		case len(v.ours) > 0:
			s.state = StateRemoving
		case v.foreign.IsValid() && v.unguarded == "":
			s.state, s.guard = StateForeign, true
			s.why = fmt.Sprintf("%s is configured on %s by someone else; the guard silences it while this node is not the owner; to remove it: %s",
				v.foreign, v.linkName, v.deletion())
		case v.foreign.IsValid():
			s.state = StateForeign
			s.why = fmt.Sprintf("%s is configured on %s by someone else: THIS NODE ANSWERS FOR IT WITHOUT OWNING IT, and %s; remove it: %s",
				v.foreign, v.linkName, v.unguarded, v.deletion())
		}
		return s
	}
	atTarget := false
	var stray []linkAddr
	for _, p := range v.ours {
		if v.link != nil && p == v.target && !v.changed {
			atTarget = true
		} else {
			stray = append(stray, p)
		}
	}
	switch {
	case !v.gate:
		// An expired lease is no reason to remove the address, only to change nothing. The gate's
		// owner decides about ownership.
		if atTarget && v.put || v.reform {
			return step{state: StatePresent, why: "the lease is not valid"}
		}
		return step{state: StateWaiting, guard: !atTarget && v.foreign.IsValid() && v.unguarded == "", why: "the lease is not valid"}
	case v.link == nil:
		return step{remove: stray, state: StateNoLink, why: "interface " + v.linkName + " does not exist"}
	case !atTarget && v.reform && !v.is6:
		// Add the new form beside the old one, which the next pass removes, so that the address is
		// never absent.
		return step{add: true, state: StatePresent}
	case !atTarget && v.foreign.IsValid() && v.unguarded != "":
		return step{remove: stray, state: StateForeign,
			why: fmt.Sprintf("%s is already configured on %s by someone else, and %s; remove it: %s", v.foreign, v.linkName, v.unguarded, v.deletion())}
	case !atTarget && v.foreign.IsValid() && v.mute != "":
		return step{remove: stray, guard: true, state: StateForeign,
			why: fmt.Sprintf("%s is already configured on %s by someone else, and %s; remove it: %s", v.foreign, v.linkName, v.mute, v.deletion())}
	case !atTarget && v.foreign.IsValid() && len(stray) == 0:
		return step{guard: true, borrow: true, state: StateBorrowed,
			why: fmt.Sprintf("%s is configured on %s by someone else; that copy serves the address, and stays in place, silenced, when this node releases it", v.foreign, v.linkName)}
	case !atTarget && v.is6 && !v.link.Up:
		// The kernel accepts the address on a link that is down. But an address with a lifetime
		// then gets no local route when the link comes up, and would not answer.
		return step{remove: stray, state: StateNoLink, why: "interface " + v.linkName + " is down"}
	case len(stray) > 0:
		// One change at a time: the next pass handles the target.
		if atTarget && v.put {
			return step{remove: stray, state: StatePresent}
		}
		return step{remove: stray}
	case !atTarget:
		return step{add: true}
	case v.reform && !v.is6: // IPv4 cannot change the flags of an address in place
		return step{requeue: true, state: StatePresent}
	case !v.put:
		return step{adopt: true}
	case v.behind && !v.foreign.IsValid():
		return step{requeue: true, state: StatePresent}
	case v.foreign.IsValid():
		return step{state: StatePresent,
			why: fmt.Sprintf("%s was also configured on %s by someone else; that copy stays in place when this node releases the address", v.foreign, v.linkName)}
	}
	return step{state: StatePresent}
}
