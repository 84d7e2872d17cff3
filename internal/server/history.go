package server

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/outage"
)

// maxHistoryText is the longest text that a request may add to the history.
const maxHistoryText = 200

// History returns the history of all groups that run on this node.
func (srv *Server) History() []api.Move {
	if srv.Node == nil {
		return nil
	}
	var out []api.Move
	for _, t := range srv.groups() {
		out = append(out, srv.historyOf(t)...)
	}
	// Each group's entries are already in order. Merge the groups by their leaders' clocks.
	if len(srv.groups()) > 1 {
		slices.SortStableFunc(out, func(a, b api.Move) int { return a.At.Compare(b.At) })
	}
	inOrder(out)
	return out
}

// movesOf returns the history of a group, with a takeover that a stand-in could not record yet.
func movesOf(t GroupView) []state.Move {
	moves := t.State().Moves
	if view := t.Owner.View(); view.Unrecorded != nil && (view.Owning || t.Group.Status().LeaderID == "") {
		m := *view.Unrecorded
		m.Seq = 1
		if len(moves) > 0 {
			m.Seq += moves[len(moves)-1].Seq
		}
		moves = append(slices.Clip(moves), m)
	}
	return moves
}

func (srv *Server) historyOf(t GroupView) (out []api.Move) {
	s := t.State()
	for _, m := range slices.Concat(srv.Outages.Completed(t.Name, movesOf(t)), srv.Outages.Entries(t.Name, s.Moves)) {
		out = append(out, apiMove(m))
	}
	out = outage.CountOnce(out)
	speaksVRRP := slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.VRRP != "" })
	if mixed := speaksVRRP && slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.VRRP == "" }); !mixed {
		out = outage.WithoutIdleGaps(out, speaksVRRP)
	}
	if migrated := srv.file().Stage != ""; !migrated {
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
