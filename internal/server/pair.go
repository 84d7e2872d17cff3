package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A Tiebreaker is the tie-breaker of a pair: a tiebreak.Service.
type Tiebreaker interface {
	// Status returns nil unless the cluster is a pair.
	Status() *api.Tiebreak
	// Test tests the tie-breaker from both nodes.
	Test(context.Context) api.Tiebreak
	// Cautions returns what doctor warns about, although the test passes.
	Cautions() []api.TiebreakProblem
	// Outlook says what the cluster will survive as a pair.
	Outlook() string
	// RefuseRemoval refuses to remove a peer that may be standing in.
	RefuseRemoval(state.NodeRecord) error
	// HasRelieved reports whether a node has stopped, and left the third vote to this one.
	HasRelieved(nodeID string) bool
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

// viewWithoutPeer corrects the view of a group that has no owner here, while the peer is away.
func (srv *Server) viewWithoutPeer(t GroupView, seen ownershipView) ownershipView {
	tiebreak := srv.tiebreak()
	if seen.owner != "" || tiebreak == nil || tiebreak.Away == nil {
		return seen
	}
	switch peer := tiebreak.Away; {
	case slices.Contains(peer.Serves, t.ID):
		seen.owner, seen.known, seen.why = peer.Name, true, "its frames on the LAN show that"
	case t.Group.Status().LeaseUntil <= boottime.Now():
		// The peer may have the third vote, or stand in.
		seen.known, seen.why = peer.Stopped || peer.Gone, tiebreak.Problems[0].What
	}
	return seen
}

// A node of a pair must accept the following commands while its peer is away, although it may lack
// the third vote.

// survivorTokenTTL limits a token that is only in this process's memory, and cannot be revoked.
const survivorTokenTTL = time.Hour

// awayPeer returns the silent peer of a pair under a tie-breaker with stand-ins, or nil.
func (srv *Server) awayPeer() *api.AwayPeer {
	if t := srv.tiebreak(); t != nil && state.TiebreakMode(t.Mode).StandsIn() {
		return t.Away
	}
	return nil
}

// followsPeer reports whether the peer leads a group. It counts as away while it is silent in any other group.
func followsPeer(s group.Status, timeout time.Duration) bool {
	return !s.Leading && s.LeaderID != "" && s.Heard < timeout
}

// askForToken creates a token. A survivor that cannot commit one keeps it for its peer's replacement.
func (srv *Server) askForToken(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	peer, g := srv.awayPeer(), srv.Node.Group(state.DefaultGroup)
	if peer == nil || g.UpToDate() || followsPeer(g.Status(), srv.Node.State().Heartbeat.Current) {
		return askChange(ctx, srv, api.PathToken, in, asLeader(srv, srv.tokenCreate))
	}
	in.TTL, in.Uses = min(in.TTL, survivorTokenTTL), min(in.Uses, 1)
	token, record, err := srv.newToken(in)
	if err != nil {
		return api.Token{}, err
	}
	srv.Tiebreaker.KeepToken(record)
	token.Replaces = peer.Name
	return token, nil
}

// askToRemove removes a member. With force, a survivor takes the third vote from its silent peer first.
func (srv *Server) askToRemove(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	if peer := srv.awayPeer(); peer != nil {
		switch n, _ := srv.Node.LastKnownState().NodeByName(in.Node); {
		case n.Name != peer.Name:
		case !in.Force && !srv.defaultRaft().UpToDate():
			return api.Done{}, state.Refuse(state.CodeNoLeader, fmt.Sprintf("only if %s is off for good, run: raftvip node remove %[1]s --force", peer.Name),
				"%s does not respond, and this node cannot tell whether it is off or only cut off", peer.Name)
		case in.Force:
			api.Progress(ctx, "listening for %s", peer.Name)
			done, err := srv.Tiebreaker.Dismiss(ctx, peer.Name)
			if err != nil {
				return api.Done{}, err
			}
			defer done()
		}
	}
	removed, _ := srv.Node.LastKnownState().NodeByName(in.Node)
	done, err := askChange(ctx, srv, api.PathRemove, in, asLeader(srv, srv.nodeRemove))
	if err == nil {
		done.Message += srv.keptAfterRemoval(removed)
	}
	return done, err
}

// namesWholeSelf reports whether a request is about this node in all groups.
func (srv *Server) namesWholeSelf(in api.DrainRequest) bool {
	n, _ := srv.Node.LastKnownState().NodeByName(in.Node)
	return in.Group == "" && n.ID == srv.Node.Self().NodeID
}

// undrainAlone lets a drained survivor own at once. It returns false if the request is another one.
func (srv *Server) undrainAlone(in api.DrainRequest) (api.Done, bool) {
	peer, self := srv.awayPeer(), srv.Node.Self()
	if peer == nil || in.Drained || !srv.namesWholeSelf(in) {
		return api.Done{}, false
	}
	srv.Tiebreaker.IgnoreDrain(true) // the peer may have a drain that this node has missed
	if s := srv.Node.LastKnownState(); !hasDrain(s, s.Nodes[self.NodeID], "") {
		return nothingToUndrain(s, self.Name, ""), true
	}
	return api.Done{Message: self.Name + " may own addresses again; until " + peer.Name + " is back or replaced, a restart of the daemon drains it again"}, true
}

// commitUndrain commits what undrainAlone has promised. It is called while there is a leader.
func (srv *Server) commitUndrain(ctx context.Context) {
	if srv.Tiebreaker == nil || !srv.Tiebreaker.IgnoresDrain() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	if _, err := askChange(ctx, srv, api.PathDrain, api.DrainRequest{Node: srv.Node.Self().NodeID}, asLeader(srv, srv.drain)); err != nil {
		srv.Log.Debug("the undrain is not committed yet", "error", err)
		return
	}
	srv.Tiebreaker.IgnoreDrain(false)
}

// standsIn reports whether this node serves some group under a lease from the LAN.
func (srv *Server) standsIn() bool {
	return slices.ContainsFunc(srv.groups(), func(t GroupView) bool { return t.Owner.View().Owning && t.Group.Status().StandIn })
}

// owns reports whether this node owns some group.
func (srv *Server) owns() bool {
	return slices.ContainsFunc(srv.groups(), func(t GroupView) bool { return t.Owner.View().Owning })
}

// refuseAlone explains why a node of a pair has no leader, or returns nil if its peer is there.
func (srv *Server) refuseAlone() *state.Refusal {
	t := srv.tiebreak()
	if t == nil || t.Away == nil {
		return nil
	}
	return state.Refuse(state.CodeNoLeader, t.Problems[0].Fix.String(), "the cluster cannot be changed now: %s", display.Line(t.Problems[0].What))
}

// isRouted reports whether a master hook directs the clients of a pair.
func isRouted(s *state.State) bool { return s.Pair.Tiebreak.Mode == state.TiebreakRouted }

// filtersARP reports whether the test of the tie-breaker has shown that the network does.
func filtersARP(t *api.Tiebreak) bool { return t != nil && t.FiltersARP }
