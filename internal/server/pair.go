package server

import (
	"context"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A Tiebreaker is the tie-breaker of a pair: a tiebreak.Service.
type Tiebreaker interface {
	// Status returns nil unless the cluster is a pair.
	Status() *api.Tiebreak
	// Test tests the tie-breaker from both nodes.
	Test(context.Context) api.Tiebreak
	// RefuseRemoval refuses to remove a peer that may be standing in.
	RefuseRemoval(state.NodeRecord) error
}

// tiebreak returns the status of the tie-breaker, or nil unless the cluster is a pair.
func (srv *Server) tiebreak() *api.Tiebreak {
	if srv.Tiebreaker == nil {
		return nil
	}
	return srv.Tiebreaker.Status()
}

// hasThirdVote reports whether the cluster is a pair in which one node can be a majority.
func hasThirdVote(t *api.Tiebreak) bool { return t != nil && len(t.Nodes) > 0 }

// allowForStandIn corrects the view of a leader without a lease, whose peer may be standing in.
func (srv *Server) allowForStandIn(standing group.Standing, seen ownershipView) ownershipView {
	if standing.LeaseUntil <= boottime.Now() && srv.Node.State().Pair.Tiebreak.Mode == state.TiebreakLAN {
		seen.known, seen.why = false, "the peer does not respond and may be standing in: a machine answers for the addresses, or this node cannot serve them or reach the gateway"
	}
	return seen
}
