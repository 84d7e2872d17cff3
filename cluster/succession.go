package cluster

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// This file lets the survivor of a pair admit the machine that replaces its peer. The survivor may lack
// the third vote, and so the majority that a token and a join need.

// tokenOf returns a committed join token, or the one that this node made without its peer.
func (n *Node) tokenOf(id string) (state.TokenRecord, bool) {
	if kept := n.opts.Pair.KeptToken(); id != "" && kept.ID == id {
		return kept, true
	}
	t, ok := n.State().Tokens[id]
	return t, ok
}

// succeedPeer takes the third vote if a join replaces this node's silent peer. A node that joins by
// itself has no operator's word for that, and must have the peer's address.
func (n *Node) succeedPeer(ctx context.Context, req JoinRequest, trusted bool) (done func(), err error) {
	status, s := n.opts.Pair.Status(), n.LastKnownState()
	old := s.Nodes[status.PeerID]
	if !status.Guessing() || !req.Replace || old.Name != req.Name || old.ID == req.NodeID || trusted && old.Address != req.Address {
		return func() {}, nil
	}
	// The vote cannot be given back, so refuse now what the log would refuse.
	if t, ok := n.tokenOf(req.TokenID); ok {
		if s, err = s.Apply(state.Command{At: time.Now(), PutToken: &t}, s.Version); err != nil {
			return nil, err
		}
	}
	join := joinCommand(req, trusted)
	join.Replace = old.ID
	if _, err := s.Apply(state.Command{At: time.Now(), Join: &join}, s.Version); err != nil {
		return nil, err
	}
	return n.opts.Pair.Dismiss(ctx, old.Name)
}

// commitKeptToken commits the token that this node made without its peer, if a join presents it.
func (n *Node) commitKeptToken(ctx context.Context, id string) error {
	kept := n.opts.Pair.KeptToken()
	if id == "" || kept.ID != id {
		return nil
	}
	if err := n.Apply(ctx, state.Command{PutToken: &kept}); err != nil {
		return err
	}
	n.opts.Pair.KeepToken(state.TokenRecord{})
	return nil
}
