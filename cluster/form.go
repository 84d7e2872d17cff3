package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// formInterval is how often a node without a cluster probes its peers.
const formInterval = 500 * time.Millisecond

// form joins or bootstraps the cluster of the configured peers. The nodes may start at once or in
// any order. A node bootstraps only if every peer has replied, none has a log, all list the same
// peers, and it is the first in the list. So only one node bootstraps. A node that has lost its
// data directory cannot bootstrap a second cluster while any member of the first still has its log.
func (n *Node) form(ctx context.Context) {
	for {
		done, err := n.formOnce(ctx)
		if done || ctx.Err() != nil {
			return
		}
		n.setPhase("%s", err)
		select {
		case <-time.After(formInterval):
		case <-ctx.Done():
			return
		}
	}
}

type peerHello struct {
	address string
	hello   Hello
	err     error
}

func (n *Node) formOnce(ctx context.Context) (done bool, why error) {
	if n.State().Founded() {
		return true, nil // a leader has reached this node first
	}
	peers := slices.Clone(n.opts.Peers)
	slices.Sort(peers)
	hellos := make([]peerHello, len(peers))
	var wg sync.WaitGroup
	for i, address := range peers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			h, err := n.hello(ctx, address)
			hellos[i] = peerHello{address, h, err}
		}()
	}
	wg.Wait()
	if p, ok := memberAmong(hellos, n.opts.Identity.NodeID); ok {
		if err := n.joinTrusted(ctx, p.address); err != nil {
			return false, fmt.Errorf("cannot join the cluster of %s: %w", p.hello.Name, err)
		}
		return true, nil
	}
	plan := planForming(n.opts.Identity.NodeID, peers, hellos)
	if !plan.found {
		return false, plan.why
	}
	n.log.Info("bootstrapping the cluster", "peers", strings.Join(peers, " "))
	err := n.group.Bootstrap(n.Advertise())
	if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return false, fmt.Errorf("cannot bootstrap the cluster: %w", err)
	}
	n.setPhase("")
	return true, nil
}

// memberAmong returns a peer that belongs to a cluster, preferring the latest epoch.
func memberAmong(hellos []peerHello, self string) (member peerHello, ok bool) {
	for _, p := range hellos {
		if p.err != nil || !p.hello.Founded || p.hello.NodeID == self {
			continue
		}
		if !ok || member.hello.Epoch.Before(p.hello.Epoch) || member.hello.Out && member.hello.Epoch == p.hello.Epoch {
			member, ok = p, true
		}
	}
	return member, ok
}

type formingPlan struct {
	found bool
	why   error
}

// planForming decides whether this node bootstraps the cluster, given the replies of its peers.
// None of them has a log.
func planForming(self string, peers []string, hellos []peerHello) formingPlan {
	var silent []string
	first := ""
	me := -1
	for i, p := range hellos {
		switch {
		case p.err != nil:
			silent = append(silent, fmt.Sprintf("%s (%s)", p.address, reason(p.err)))
		case p.hello.NodeID == self:
			me = i
		case !slices.Equal(p.hello.Peers, peers):
			return formingPlan{why: fmt.Errorf("%s lists other peers (%s) than this node (%s): make the lists the same",
				p.hello.Name, strings.Join(p.hello.Peers, " "), strings.Join(peers, " "))}
		}
		if p.err == nil && first == "" && len(silent) == 0 {
			first = p.hello.Name
		}
	}
	switch {
	case len(silent) > 0:
		return formingPlan{why: fmt.Errorf("waiting for all peers before the cluster is bootstrapped; missing: %s", strings.Join(silent, ", "))}
	case me < 0:
		return formingPlan{why: errors.New("none of the peers is this node: add its own address to peers")}
	case me > 0:
		return formingPlan{why: fmt.Errorf("waiting for %s to bootstrap the cluster", first)}
	}
	return formingPlan{found: true}
}

// reason reduces an error to what an operator needs to know.
func reason(err error) string {
	switch {
	case errors.Is(err, pki.ErrOtherCluster):
		return "it has another cluster secret"
	case errors.Is(err, pki.ErrOtherSecret):
		return "it " + pki.ErrOtherSecret.Error()
	case pki.Refused(err):
		return "it refuses this node's certificate"
	case errors.Is(err, pki.ErrClock), errors.Is(err, pki.ErrExternal):
		return err.Error()
	case errors.Is(err, port.ErrNotServed):
		return port.ErrNotServed.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer"
	}
	text := err.Error()
	if i := strings.LastIndex(text, ": "); i >= 0 {
		return text[i+2:]
	}
	return text
}

// joinTrusted asks to join on the strength of the cluster secret, without a token.
func (n *Node) joinTrusted(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	id := n.opts.Identity
	var got JoinAnswer
	err := n.client.Call(ctx, address, pathJoin, JoinRequest{
		NodeID: id.NodeID, Name: id.Name, Address: n.Advertise(), Witness: id.Witness,
		Replace: true, Clock: time.Now(), Level: state.FeatureLevel,
	}, &got)
	if err != nil {
		return err
	}
	if err := n.enter(got.Epoch); err != nil {
		return err
	}
	n.persisted.mu.Lock()
	defer n.persisted.mu.Unlock()
	cache := store.Cache{Heartbeat: got.Heartbeat}
	for _, node := range got.Nodes {
		if node.ID != id.NodeID {
			cache.Addresses = append(cache.Addresses, node.Address)
		}
	}
	if err := n.opts.DataDir.WriteCache(cache); err != nil {
		return err
	}
	n.persisted.cache.Store(&cache)
	n.group.SetTiming(0, got.Heartbeat) // version 0, so that any applied state wins
	n.setPhase("")
	n.reports.Wake()
	return nil
}
