package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
)

// A node that has lost its data can bootstrap a second cluster with the same secret. The first cluster
// keeps calling its address, so each meets a node that is no member.

// strangers are the addresses at which such a node was met, with its reply if it has a cluster of its own.
type strangers struct {
	mu sync.Mutex
	at map[string]*Hello
}

func (s *strangers) met(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at == nil {
		s.at = make(map[string]*Hello)
	}
	if s.at[address] == nil && len(s.at) < state.MaxNodes && state.CheckAddress(address) == nil {
		s.at[address] = nil
	}
}

// askStrangers forgets those that are not in a second cluster.
func (n *Node) askStrangers(ctx context.Context) {
	s := &n.strangers
	var calls sync.WaitGroup
	defer calls.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for address := range s.at {
		calls.Go(func() {
			h, err := n.helloOf(ctx, address)
			epoch, _ := n.Epoch()
			answersInOurEpoch := err == nil && h.Epoch == epoch
			second := answersInOurEpoch && !n.Removed() && inOtherCluster(h, n.LastKnownState())
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.at[address] = &h; !second {
				delete(s.at, address)
			}
		})
	}
}

// inOtherCluster reports whether a node follows a leader, and knows no present or former member of s.
func inOtherCluster(h Hello, s *state.State) bool {
	known := func(id string) bool {
		_, member := s.Nodes[id]
		_, removed := s.Removed[id]
		return member || removed
	}
	ids := append(slices.Collect(maps.Keys(h.Members)), h.NodeID, h.LeaderID)
	return s.Founded() && h.LeaderID != "" && !slices.ContainsFunc(ids, known)
}

// OtherClusters returns the nodes of other clusters with this cluster's secret that it has met, by address.
func (n *Node) OtherClusters() map[string]Hello {
	n.strangers.mu.Lock()
	defer n.strangers.mu.Unlock()
	found := make(map[string]Hello)
	for address, h := range n.strangers.at {
		if h != nil {
			found[address] = *h
		}
	}
	return found
}
