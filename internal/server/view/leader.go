package view

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
)

// NoLeaderOf is NoLeader for any group.
func (v *View) NoLeaderOf(t Group) error {
	if t.ID == state.DefaultGroup {
		return v.NoLeader()
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node knows no leader of group %s", t.Name)
}

// RefuseAlone explains why a node of a pair has no leader, or returns nil if its peer is there.
func (v *View) RefuseAlone() *state.Refusal {
	t := v.Tiebreak()
	if t == nil || t.Away == nil {
		return nil
	}
	return state.Refuse(state.CodeNoLeader, t.Problems[0].Fix.String(), "the cluster cannot be changed now: %s", display.Line(t.Problems[0].What))
}

// Unconfirmed is the refusal of a leader that may have been replaced.
func (v *View) Unconfirmed() *state.Refusal {
	if alone := v.RefuseAlone(); alone != nil {
		return alone
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "%s was elected leader, but no majority of the voters has acknowledged its heartbeats", v.from.Node.Self().Name)
}

// NoLeader is the refusal of a node that knows no leader, with the reason.
func (v *View) NoLeader() *state.Refusal {
	if phase := v.from.Node.Phase(); phase != "" {
		return state.Refuse(state.CodeNoLeader, `see "raftvip status"`, "this node is not in a cluster yet: %s", phase)
	}
	if !v.from.Node.LastKnownState().Founded() {
		return state.Refuse(state.CodeNoLeader, `see "raftvip status"`, "the cluster has not been bootstrapped yet")
	}
	if alone := v.RefuseAlone(); alone != nil {
		return alone
	}
	if text, _ := v.from.Quorum.State(); text != "" {
		return state.Refuse(state.CodeNoLeader,
			`see "raftvip status"; this node owns nothing until a majority of the voters is back`, "%s", text)
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node knows no leader")
}
