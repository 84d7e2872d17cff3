package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// occupant returns the other member that is at an address. A fresh report overrides the state, so a
// node that has just moved away does not count. Nor does a member without a fresh report, if id has
// proven to be at the address. there is the node last met at the address, or "".
func occupant(s *state.State, reports map[string]SeenReport, id, address, there string) (name string, taken bool) {
	for _, other := range s.SortedNodes() {
		at := other.Address
		if r, ok := reports[other.ID]; ok && r.Age < reportFresh && r.Address != "" {
			at = r.Address
		} else if there == id {
			continue
		}
		if other.ID != id && at == address {
			return other.Name, true
		}
	}
	return "", false
}

// handleJoin admits a new node. Any member can be asked. It authenticates the request and then
// forwards it to the leader.
func (n *Node) handleJoin(ctx context.Context, req JoinRequest) (any, error) {
	trusted := port.PeerFromContext(ctx) != "" && req.TokenID == ""
	if err := checkJoin(req); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "%s", err)
	}
	if !trusted {
		if err := n.checkToken(ctx, req); err != nil {
			return nil, err
		}
		// The caller is authenticated and the rest is slow, so lift the limits for unknown peers.
		port.ReleaseSlot(ctx)
	}
	if offset := time.Until(req.Clock); offset.Abs() > maxClockOffset {
		return nil, state.Refuse(state.CodeClock, "set both clocks by NTP, then join again",
			"the clock of %s is %s %s that of %s", req.Name, offset.Abs().Round(time.Second), aheadOf(offset), n.opts.Identity.Name)
	}
	done, err := n.succeedPeer(ctx, req, trusted)
	if err != nil {
		return nil, err
	}
	defer done()
	if !n.group.Status().Leading {
		return n.forwardJoin(ctx, req)
	}
	if err := n.commitKeptToken(ctx, req.TokenID); err != nil {
		return nil, err
	}
	s := n.State()
	if !s.Founded() {
		return nil, state.Refuse(state.CodeNotReady, "try again in a moment", "the cluster is still being bootstrapped")
	}
	if ip, ok := state.AddressIP(req.Address); ok {
		if _, a, ok := s.AddressOf(ip); ok {
			return nil, state.Refuse(state.CodeAddressInUse, "choose another address with --advertise",
				"%s cannot be reached at %s: that is a virtual address of this cluster", req.Name, a.Prefix.Addr())
		}
	}
	if req.Level < state.BaseLevel {
		return nil, refuseOlder(req.Name)
	}
	join := joinCommand(req, trusted)
	if old, ok := s.NodeByName(req.Name); ok && old.ID != req.NodeID && req.Replace {
		join.Replace = old.ID
		join.Node.Drained = old.Drained // replacing a node does not end its maintenance
		// Refuse now what the log would refuse after the wait.
		if _, err := s.Apply(state.Command{At: time.Now(), Join: &join}, s.Version); err != nil {
			return nil, err
		}
		if err := n.lost(ctx, old); err != nil {
			return nil, err
		}
		n.log.Warn("replacing a lost node", "member", old.Name, "old", old.ID, "new", req.NodeID)
	}
	if err := n.Apply(ctx, state.Command{Join: &join}); err != nil {
		return nil, err
	}
	n.reconcileSoon()
	s = n.State()
	got := JoinAnswer{ClusterID: s.ClusterID, Heartbeat: s.Heartbeat, Nodes: s.SortedNodes(), Epoch: s.Epoch}
	if !trusted {
		got.Secret = n.Secret().Text()
	}
	if !trusted && n.opts.JoinWarnings != nil {
		got.Warnings = n.opts.JoinWarnings(ctx)
	}
	n.log.Info("node admitted", "member", req.Name, "address", req.Address, "token", req.TokenID)
	return got, nil
}

func joinCommand(req JoinRequest, trusted bool) state.JoinCommand {
	return state.JoinCommand{
		Node:    state.NodeRecord{ID: req.NodeID, Name: req.Name, Address: req.Address, Witness: req.Witness, Drained: req.Drained},
		TokenID: req.TokenID, Trusted: trusted, Level: req.Level,
	}
}

// checkJoin validates a request by the same rules as the joining node's command line.
func checkJoin(req JoinRequest) error {
	if err := state.CheckName(req.Name); err != nil {
		return err
	}
	if err := state.CheckOwnID(req.Name, req.NodeID); err != nil {
		return err
	}
	if err := state.CheckAddress(req.Address); err != nil {
		return fmt.Errorf("%w; choose another address with --advertise", err)
	}
	if len(req.TokenID) > state.MaxTokenID || len(req.Proof) > state.MaxProof {
		return errors.New("the request has no valid token")
	}
	return nil
}

func aheadOf(offset time.Duration) string {
	if offset > 0 {
		return "ahead of"
	}
	return "behind"
}

// tokenLag is how long a follower waits for an unknown token. The leader may have just created it,
// and the follower applies it only when it learns the commit index.
const tokenLag = 1500 * time.Millisecond

// checkToken verifies the proof of the joining node's token. The state machine decides whether the
// token is still valid, by the leader's clock.
func (n *Node) checkToken(ctx context.Context, req JoinRequest) error {
	wait := time.NewTimer(tokenLag)
	defer wait.Stop()
	for {
		changed := n.Changed()
		t, ok := n.tokenOf(req.TokenID)
		switch {
		case ok && proofMatches(req.Proof, t.Hash):
			return nil
		case ok || req.TokenID == "" || n.group.Status().Leading && n.State().Founded():
			return wrongToken()
		case n.LeaderAddress() == "":
			return noLeaderToJoin()
		}
		select {
		case <-changed:
		case <-wait.C:
			if !n.State().Founded() {
				return state.Refuse(state.CodeNotReady, "try again in a moment", "%s does not have the cluster's state yet", n.opts.Identity.Name)
			}
			return wrongToken()
		case <-ctx.Done():
			return wrongToken()
		}
	}
}

func wrongToken() *state.Refusal {
	return state.Refuse(state.CodeWrongToken, `make a new one on a member with "raftvip token create"`,
		"this cluster does not know the token: it is used up, revoked or wrong")
}

func noLeaderToJoin() *state.Refusal {
	return state.Refuse(state.CodeNoLeader, `see "raftvip status" on a member`, "the cluster has no leader, so no node can join now")
}

// underWay is how long a node's last messages may still arrive after it has died.
const underWay = 200 * time.Millisecond

// lost returns nil once it is certain that the member to be replaced is gone, and a refusal if it
// is alive. It waits, because a member that has just died was heard recently. Silence counts only
// after this leader has listened for a while: after a restart of the whole cluster, no node has
// been heard.
func (n *Node) lost(ctx context.Context, old state.NodeRecord) error {
	alive := state.Refuse(state.CodeNameTaken, "choose another name with --name",
		"the name %s is taken by a member at %s, which is alive", old.Name, old.Address)
	if old.ID == n.opts.Identity.NodeID {
		return alive
	}
	answers := make(chan bool, 1)
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	asking.Go(func() {
		h, err := n.helloNode(ctx, old)
		answers <- err == nil && h.NodeID == old.ID
	})
	began, asked := boottime.Now(), false
	for {
		changed := n.Changed()
		heard := time.Duration(math.MaxInt64) // time since the member was last heard
		for _, r := range n.reports.Relayed() {
			if r.NodeID == old.ID {
				heard = r.Age
			}
		}
		if ago, ok := n.group.LastAck(old.ID); ok {
			heard = min(heard, ago)
		}
		led := n.ledFor()
		switch {
		case led == 0:
			return state.Refuse(state.CodeNotLeader, "try again", "the leader has just changed")
		case heard < boottime.Now()-began-underWay:
			return alive
		case asked && heard >= reportFresh && led >= reportFresh:
			return nil
		}
		select {
		case yes := <-answers:
			if yes {
				return alive
			}
			asked = true
		case <-changed:
		case <-time.After(reportFresh / 10):
		case <-ctx.Done():
			return state.Refuse(state.CodeNotReady, "try again in a moment", "it is not known yet whether %s is alive", old.Name)
		}
	}
}

// forwardJoin passes a join request to the leader.
func (n *Node) forwardJoin(ctx context.Context, req JoinRequest) (any, error) {
	id, address := n.leader()
	if id == "" || id == n.opts.Identity.NodeID {
		return nil, noLeaderToJoin()
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var got JoinAnswer
	if err := n.client.CallNode(ctx, id, address, pathJoin, req, &got); err != nil {
		var r *state.Refusal
		if !errors.As(err, &r) {
			r = state.Refuse(state.CodeNoLeader, "try again in a moment", "the leader at %s does not respond: %s", address, reason(err))
		}
		return nil, r
	}
	return got, nil
}

// handleNewcomer is handleJoin for an unauthenticated peer.
func (n *Node) handleNewcomer(ctx context.Context, req JoinRequest) (any, error) {
	return n.limitGuesses(ctx, req, n.handleJoin)
}

// limitGuesses handles a request with a token. Failed attempts are rate-limited, and so is their logging.
func (n *Node) limitGuesses(ctx context.Context, req JoinRequest, handle func(context.Context, JoinRequest) (any, error)) (any, error) {
	now := time.Now()
	source, from := port.CallerFrom(ctx)
	if !n.guesses.Allows(source, now) {
		return nil, state.Refuse(state.CodeTooMany, "wait a minute, then try again with the right token", "too many joins have failed")
	}
	out, err := handle(ctx, req)
	var r *state.Refusal
	if errors.As(err, &r) && (r.Code == state.CodeWrongToken || r.Code == state.CodeExpiredToken || r.Code == state.CodeBadRequest) {
		n.guesses.Spend(source, now)
		if n.port.Refusals.News("join "+source.String(), now) {
			n.log.Warn("refused a join; further refusals of this peer are not logged for a minute", "peer", from, "name", shorten(req.Name), "token", shorten(req.TokenID), "reason", r.Message)
		}
	}
	return out, err
}

// shorten truncates untrusted text for the log.
func shorten(s string) string { return display.Truncate(s, 64) }
