package status

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/view"
)

// A History reads the moves and outages of the groups. Without a cluster it has no Node.
type History struct {
	Node    view.Node
	View    *view.View
	Outages Outages
}

// Moves returns the history of all groups that run on this node.
func (his *History) Moves() []api.Move {
	if his.Node == nil {
		return nil
	}
	var out []api.Move
	for _, t := range his.View.Groups() {
		out = append(out, his.historyOf(t)...)
	}
	// Each group's entries are already in order. Merge the groups by their leaders' clocks.
	if len(his.View.Groups()) > 1 {
		slices.SortStableFunc(out, func(a, b api.Move) int { return a.At.Compare(b.At) })
	}
	inOrder(out)
	return out
}

func (his *History) historyOf(t view.Group) (out []api.Move) {
	s := t.State()
	for _, m := range slices.Concat(his.Outages.Completed(t.Name, view.MovesOf(t)), his.Outages.Entries(t.Name, s.Moves)) {
		out = append(out, apiMove(m))
	}
	out = outage.CountOnce(out)
	speaksVRRP := slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.VRRP != "" })
	if mixed := speaksVRRP && slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.VRRP == "" }); !mixed {
		out = outage.WithoutIdleGaps(out, speaksVRRP)
	}
	if migrated := his.View.File().Stage != ""; !migrated {
		return out
	}
	return outage.WithoutIdleMoves(out, speaksVRRP)
}

func apiMove(m state.Move) api.Move {
	facts := cause.Parse(m.Reason)
	marks := func(c cause.Cause) bool { return m.Loss && facts.Cause == c }
	return api.Move{
		Seq: m.Seq, At: m.At, Group: m.Group, Term: m.Term, From: m.From, To: m.To, Reason: m.Reason, Cause: cause.Brief(m.Reason),
		Gap: m.Gap.Seconds(), GapLeast: m.GapLeast.Seconds(), Loss: m.Loss, Outage: marks(cause.Outage), VRRP: marks(cause.VRRP), Overlap: marks(cause.Overlap),
		Restart: marks(cause.Restart),
		Failing: facts.Delays[cause.Failing].Seconds(), Hooks: facts.Delays[cause.Hooks].Seconds(), Delivery: facts.Delays[cause.Delivery].Seconds(),
	}
}

// inOrder moves each quorum loss or outage, which is recorded late, to the time at which it began.
func inOrder(moves []api.Move) {
	for i, m := range moves {
		for k := i; m.Loss && k > 0 && moves[k-1].At.After(m.At); k-- {
			moves[k-1], moves[k] = moves[k], moves[k-1]
		}
	}
}
