package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

const (
	// answerWithin limits how long a member may take to reply to a probe.
	answerWithin = time.Second
	// askTimes is how often an unresponsive member is probed before it counts as down.
	askTimes = 3
)

// ProbeAll probes all members in parallel, for a node that has no leader to ask. It returns which
// members replied, by node ID, and whether any of them knows a leader. This node counts as having
// replied.
func (n *Node) ProbeAll(ctx context.Context) (out map[string]bool, led bool) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	out = map[string]bool{n.opts.Identity.NodeID: true}
	for id, h := range n.helloAll(ctx, anyone, n.helloNode, 1) {
		out[id] = h.NodeID == id
		led = led || out[id] && h.LeaderAddress != ""
	}
	return out, led
}

// ProbeReplies probes all other members, with retries, and returns the replies by node ID. The reply of
// whichever node is at a member's address is listed under that member.
func (n *Node) ProbeReplies(ctx context.Context) map[string]Hello {
	return n.helloAll(ctx, anyone, func(ctx context.Context, node state.NodeRecord) (Hello, error) {
		return n.helloOf(ctx, n.port.Book.Where(node.ID, node.Address))
	}, askTimes)
}

// Probe probes the members selected by which in parallel, and returns which of them replied, by
// node ID.
func (n *Node) Probe(ctx context.Context, which func(id string) bool) map[string]bool {
	out := make(map[string]bool)
	for id, h := range n.helloAll(ctx, which, n.helloNode, 1) {
		out[id] = h.NodeID == id
	}
	return out
}

func anyone(string) bool { return true }

func (n *Node) helloAll(ctx context.Context, which func(id string) bool, ask func(context.Context, state.NodeRecord) (Hello, error), times int) map[string]Hello {
	out := make(map[string]Hello)
	var mu sync.Mutex
	var asked sync.WaitGroup
	for id, node := range n.LastKnownState().Nodes {
		if id == n.opts.Identity.NodeID || !which(id) {
			continue
		}
		asked.Go(func() {
			for range times {
				if h, err := ask(ctx, node); err == nil {
					mu.Lock()
					defer mu.Unlock()
					out[id] = h
					return
				}
			}
		})
	}
	asked.Wait()
	return out
}
