package owner

import (
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/policy"
)

// ownership is this node's role in one group.
type ownership int

// The zero value is the safe one.
const (
	standby ownership = iota
	owning
)

// ownInputs are all the inputs of the ownership decision.
type ownInputs struct {
	standing group.Status
	now      time.Duration
	founded  bool
	// self is the policy's view of this node, and decision is the policy's result.
	self     policy.Node
	decision policy.Decision
	// stray is an unlisted address that the kernel would answer for if the gate opened, or "".
	stray string
	// was is the ownership before this decision, or before the present lapse.
	was ownership
	// waits is set when a handover is due but waits, as for the handovers of other groups.
	waits bool
	// handover is set when a handover to another node is to be tried now.
	handover bool
}

// decide returns whether this node owns the group, and the reason for display. Leadership is not
// enough: the lease must be valid and the node must be eligible.
func decide(in ownInputs) (ownership, string) {
	if why := withoutLease(in); why != "" {
		return standby, why
	}
	switch {
	case in.stray != "":
		return standby, in.stray + " no longer belongs to this group but has not been removed from this node yet"
	case in.decision.Release:
		return standby, in.decision.Reason
	case in.handover:
		return standby, in.decision.Reason
	case in.waits && in.was == owning:
		return owning, in.decision.Reason
	}
	ownerAwaitsChecks := in.was == owning && !in.self.Ready
	if ok, why := policy.Eligible(in.self); !ok && !ownerAwaitsChecks {
		return standby, in.self.Name + " " + why
	}
	return owning, in.decision.Reason
}

// withoutLease returns why this node has no valid lease, or "" if it has one.
func withoutLease(in ownInputs) string {
	switch {
	case !in.founded:
		return "the cluster has not been bootstrapped yet"
	case in.standing.StandIn && in.standing.LeaseUntil > in.now:
		return ""
	case in.standing.Obstacle != "":
		return "this node was elected but cannot own: " + in.standing.Obstacle
	case !in.standing.Leading && in.standing.LeaderID == "":
		return "this node is not the leader, and no leader is known"
	case !in.standing.Leading:
		return "another node is the leader"
	case in.standing.LeaseUntil == 0 && in.was == owning:
		return "the lease is no longer backed by a majority of the voters"
	case in.standing.LeaseUntil == 0:
		return "elected, but no majority has acknowledged a heartbeat yet"
	case in.standing.LeaseUntil <= in.now:
		return "the lease has expired: no majority of the voters is responding"
	}
	return ""
}
