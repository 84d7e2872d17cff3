package server

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
)

// refuseHarm refuses a change that takes a group from its owner, if a transfer to the successor would be refused.
func refuseHarm(nodes []policy.Node, owner, what, where string) error {
	if harm, harmful := policy.HarmOfLeaving(nodes, owner); harmful {
		return state.Refuse(state.CodeSilences, harm.Fix+"; or repeat with --force", "%s would move the addresses%s, but %s", what, where, harm.Why)
	}
	return nil
}

// findLoops reports the moves that a leader holds back because they do not help.
func (srv *Server) findLoops(found *verdict.List, s *state.State) {
	reports := srv.Reports.Seen()
	for _, t := range srv.Daemon.Groups() {
		leader := t.Group.Status().LeaderID
		if loop := health.In(t.ID, reports)[leader].Loop; loop != "" {
			found.Add(verdict.MoveLoop, s.Nodes[leader].Name, "the addresses move in a loop: %s", display.Clean(loop)).Groups = []string{t.Name}
		}
	}
}

// findWaitingFailbacks reports the hooks for which a preferred node does not take over yet.
func (srv *Server) findWaitingFailbacks(found *verdict.List) {
	reports := srv.Reports.Seen()
	for _, t := range srv.Daemon.Groups() {
		for _, n := range policy.AwaitingHooks(srv.reporting(t, reports), t.Group.Status().LeaderID) {
			p := found.Add(verdict.FailbackWaits, n.Name, "%s is preferred, and takes over when its %s has ended", n.Name, n.Hooks.Preparing)
			p.Groups = []string{t.Name}
		}
	}
}
