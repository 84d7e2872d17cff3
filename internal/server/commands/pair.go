package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/forward"
)

// A Tiebreaker is the tie-breaker of a pair. It is nil on a shared witness.
type Tiebreaker interface {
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

// A node of a pair must accept the following commands while its peer is away, although it may lack
// the third vote.

// survivorTokenTTL limits a token that is only in this process's memory, and cannot be revoked.
const survivorTokenTTL = time.Hour

// followsPeer reports whether the peer leads a group. It counts as away while it is silent in any other group.
func followsPeer(s group.Status, timeout time.Duration) bool {
	return !s.Leading && s.LeaderID != "" && s.Heard < timeout
}

// askForToken creates a token. A survivor that cannot commit one keeps it for its peer's replacement.
func (tru *Trust) askForToken(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	peer, g := tru.View.AwayPeer(), tru.Node.Group(state.DefaultGroup)
	if peer == nil || g.UpToDate() || followsPeer(g.Status(), tru.Node.State().Heartbeat.Current) {
		return forward.Change(ctx, tru.Forward, api.PathToken, in, forward.AsLeader(tru.Forward, tru.CreateToken))
	}
	in.TTL, in.Uses = min(in.TTL, survivorTokenTTL), min(in.Uses, 1)
	token, record, err := tru.newToken(in)
	if err != nil {
		return api.Token{}, err
	}
	tru.Tiebreaker.KeepToken(record)
	token.Replaces = peer.Name
	return token, nil
}

// AskToRemove removes a member. With force, a survivor takes the third vote from its silent peer first.
func (mem *Members) AskToRemove(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	if peer := mem.View.AwayPeer(); peer != nil {
		switch n, _ := mem.Node.LastKnownState().NodeByName(in.Node); {
		case n.Name != peer.Name:
		case !in.Force && !mem.View.DefaultRaft().UpToDate():
			return api.Done{}, state.Refuse(state.CodeNoLeader, fmt.Sprintf("only if %s is off for good, run: raftvip node remove %[1]s --force", peer.Name),
				"%s does not respond, and this node cannot tell whether it is off or only cut off", peer.Name)
		case in.Force:
			api.Progress(ctx, "listening for %s", peer.Name)
			done, err := mem.Tiebreaker.Dismiss(ctx, peer.Name)
			if err != nil {
				return api.Done{}, err
			}
			defer done()
		}
	}
	removed, _ := mem.Node.LastKnownState().NodeByName(in.Node)
	done, err := forward.Change(ctx, mem.Forward, api.PathRemove, in, forward.AsLeader(mem.Forward, mem.Remove))
	if err == nil {
		done.Message += mem.Cloud.keptAfterRemoval(removed)
	}
	return done, err
}

// namesWholeSelf reports whether a request is about this node in all groups.
func (dr *Drains) namesWholeSelf(in api.DrainRequest) bool {
	n, _ := dr.Node.LastKnownState().NodeByName(in.Node)
	return in.Group == "" && n.ID == dr.Node.Self().NodeID
}

// undrainAlone lets a drained survivor own at once. It returns false if the request is another one.
func (dr *Drains) undrainAlone(in api.DrainRequest) (api.Done, bool) {
	peer, self := dr.View.AwayPeer(), dr.Node.Self()
	if peer == nil || in.Drained || !dr.namesWholeSelf(in) {
		return api.Done{}, false
	}
	dr.Tiebreaker.IgnoreDrain(true) // the peer may have a drain that this node has missed
	if s := dr.Node.LastKnownState(); !hasDrain(s, s.Nodes[self.NodeID], "") {
		return nothingToUndrain(s, self.Name, ""), true
	}
	return api.Done{Message: self.Name + " may own addresses again; until " + peer.Name + " is back or replaced, a restart of the daemon drains it again"}, true
}

// CommitUndrain commits what undrainAlone has promised. It is called while there is a leader.
func (dr *Drains) CommitUndrain(ctx context.Context) {
	if dr.Tiebreaker == nil || !dr.Tiebreaker.IgnoresDrain() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, forward.LeaderWait)
	defer cancel()
	if _, err := forward.Change(ctx, dr.Forward, api.PathDrain, api.DrainRequest{Node: dr.Node.Self().NodeID}, forward.AsLeader(dr.Forward, dr.Drain)); err != nil {
		dr.Log.Debug("the undrain is not committed yet", "error", err)
		return
	}
	dr.Tiebreaker.IgnoreDrain(false)
}
