package hook

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
)

// A State is the state of an instance or a sync group on this node, in keepalived's words.
type State string

// States. The zero value means not known yet; the previous state then remains in effect.
const (
	Unknown State = ""
	Master  State = "MASTER"
	Backup  State = "BACKUP"
	Fault   State = "FAULT"
	// Stop and Deleted end the life of an instance.
	Stop    State = "STOP"
	Deleted State = "DELETED"
)

// Facts are the inputs that determine the state of an instance.
type Facts struct {
	// Owns means that this node has the addresses, Announced that it has announced them.
	Owns, Announced bool
	// Ready: this node knows whether it may own.
	Ready bool
	// Faults are the reasons why this node must not own the instance.
	Faults []string
}

// StateOf returns the state of an instance. An eligible node that is not the owner is a backup,
// whether the cause is another owner, a drain or a lost quorum.
func StateOf(f Facts) State {
	switch {
	case f.Owns && f.Announced:
		return Master
	case f.Owns:
		return Unknown // MASTER follows once the addresses are announced
	case len(f.Faults) > 0:
		return Fault
	case !f.Ready:
		return Unknown
	}
	return Backup
}

// Kinds of subjects, in keepalived's words.
const (
	Instance = "INSTANCE"
	Group    = "GROUP" // a vrrp_sync_group
)

// A Subject is an instance or a sync group.
type Subject struct{ Kind, Name string }

// A Present is the current state of a subject.
type Present struct {
	Subject
	State State
	// Owns: this node has the addresses, whether that has been announced or not.
	Owns bool
	// Ownership distinguishes two ownership periods when the state between them was not seen.
	// OwnedBy names the ownership group.
	Ownership Ownership
	OwnedBy   string
	// Urgent means that the newest repetition of the commands for MASTER must not wait for its pause.
	Urgent bool
	// Priority is the effective one of an instance; a group has none.
	Priority int
	// Lower counts how often a VRRP master of lower priority was heard while this node was
	// master.
	Lower     uint64
	Reason    string
	Addresses []netip.Prefix
	// Configured has the addresses in this node's file. The cluster may not have taken that edit yet.
	Configured []netip.Prefix
	// Link is the interface on which the first of them was announced, or "".
	Link  string
	Hooks config.Hooks
	// Provisional means that only this node's file is known to have the instance. If the cluster
	// turns out not to have it, no removal is reported.
	Provisional bool
	// Last marks the subject's final state.
	Last bool
}

// An Ownership identifies an ownership period of a node, in one Raft term of the group. VRRP may
// take the addresses away and return them within a term; Period counts those changes.
// Repeat counts how often the peer of a routed pair may have undone the commands for MASTER.
type Ownership struct{ Term, Period, Repeat uint64 }

// groups derives the state of each sync group from its instances: MASTER if all are MASTER, FAULT
// if any is FAULT.
func groups(instances []Present, all []*config.SyncGroup) []Present {
	groupOf, members := make(map[string]string), make(map[string][]Present)
	for _, g := range all {
		for _, name := range g.Members {
			groupOf[name] = g.Name
		}
	}
	for _, in := range instances {
		if g, ok := groupOf[in.Name]; ok {
			members[g] = append(members[g], in)
		}
	}
	var out []Present
	for _, g := range all {
		p := Present{Subject: Subject{Group, g.Name}, Hooks: g.Hooks}
		var states []State
		for _, in := range members[g.Name] {
			states = append(states, in.State)
			p.Ownership.Term, p.Ownership.Period = max(p.Ownership.Term, in.Ownership.Term), p.Ownership.Period+in.Ownership.Period
			p.OwnedBy, p.Ownership.Repeat = in.OwnedBy, p.Ownership.Repeat+in.Ownership.Repeat
			p.Addresses, p.Urgent = append(p.Addresses, in.Addresses...), p.Urgent || in.Urgent
			if p.Reason == "" || in.State == Fault {
				p.Reason = in.Reason
			}
		}
		p.State = together(states)
		out = append(out, p)
	}
	return out
}

func together(states []State) State {
	switch {
	case len(states) == 0 || slices.Contains(states, Unknown):
		return Unknown
	case slices.Contains(states, Fault):
		return Fault
	case slices.Contains(states, Backup):
		return Backup
	}
	return Master
}
