package server

import (
	"context"
	"slices"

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
	// Outlook says what the cluster will survive as a pair.
	Outlook() string
	// RefuseRemoval refuses to remove a peer that may be standing in.
	RefuseRemoval(state.NodeRecord) error
	// Dismiss takes the third vote from the silent peer. Call done after removing that peer.
	Dismiss(ctx context.Context, name string) (done func(), err error)
	// KeepToken keeps a join token that cannot be committed.
	KeepToken(state.TokenRecord)
	// IgnoreDrain lets this node own although the state has it drained, or ends that.
	IgnoreDrain(bool)
	IgnoresDrain() bool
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

// viewWithoutPeer corrects the view of a group that has no owner here, while the peer is away.
func (srv *Server) viewWithoutPeer(t GroupView, seen ownershipView) ownershipView {
	tiebreak := srv.tiebreak()
	if seen.owner != "" || tiebreak == nil || tiebreak.Away == nil {
		return seen
	}
	switch peer := tiebreak.Away; {
	case slices.Contains(peer.Serves, t.ID):
		seen.owner, seen.known, seen.why = peer.Name, true, "its frames on the LAN show that"
	case t.Group.Standing().LeaseUntil <= boottime.Now():
		// The peer may have the third vote, or stand in.
		seen.known, seen.why = peer.Stopped, tiebreak.Problems[0].What
	}
	return seen
}
