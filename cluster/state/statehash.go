package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// keptStates is the number of recent states kept for comparison. A report may be some seconds old,
// and changes come in bursts.
const keptStates = 32

// A Divergence compares this node's replicated state with the hashes that other nodes report for
// the same log index. Different states come from different logs: some node has lost entries that it
// had acknowledged, and has followed another leader.
type Divergence struct {
	Self string
	// Sparse drops an old state unless its hash was needed, which saves memory if that is rare.
	Sparse bool

	mu    sync.Mutex
	kept  []keptState // oldest first
	found map[string]identity.Finding
}

type keptState struct {
	index uint64
	state *State // nil once sum has been computed
	sum   string
}

// Keep stores the state at a log index.
func (d *Divergence) Keep(index uint64, s *State) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if k := len(d.kept); k > 0 && d.kept[k-1].index >= index {
		d.kept = nil // a snapshot restored an earlier index
	}
	if k := len(d.kept); d.Sparse && k > 0 && d.kept[k-1].state != nil {
		d.kept = d.kept[:k-1]
	}
	if len(d.kept) >= keptStates {
		d.kept = slices.Delete(d.kept, 0, 1)
	}
	d.kept = append(d.kept, keptState{index: index, state: s})
}

// Newest returns the latest stored log index and the hash of its state.
func (d *Divergence) Newest() (index uint64, sum string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.kept) == 0 {
		return 0, ""
	}
	k := &d.kept[len(d.kept)-1]
	return k.index, k.sumLocked()
}

func (k *keptState) sumLocked() string {
	if k.state != nil {
		k.sum, k.state = k.state.hash(), nil
	}
	return k.sum
}

// Compare checks another node's state hash and reports whether the findings have changed.
func (d *Divergence) Compare(node, name string, index uint64, sum string) bool {
	if sum == "" || node == d.Self {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.kept, func(k keptState) bool { return k.index == index })
	if i < 0 {
		return false
	}
	_, known := d.found[node]
	if d.kept[i].sumLocked() == sum {
		delete(d.found, node)
		return known
	}
	if known {
		return false
	}
	if d.found == nil {
		d.found = make(map[string]identity.Finding)
	}
	d.found[node] = identity.Finding{
		Node: node, Kind: identity.FindingDiverged,
		Text: fmt.Sprintf("the replicated state of %s differs from this node's state at log entry %d", name, index),
		Hint: `compare "raftvip vip list" on all nodes; on the node that differs from the others, clear the data directory, and paste there the line that a member prints for: raftvip token create --replace`,
	}
	return true
}

// KeepOnly forgets the nodes that are not members.
func (d *Divergence) KeepOnly(nodes map[string]NodeRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.found, func(id string, _ identity.Finding) bool { _, ok := nodes[id]; return !ok })
}

// Findings returns the nodes whose state differs, sorted by node ID.
func (d *Divergence) Findings() []identity.Finding {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedFunc(maps.Values(d.found), func(a, b identity.Finding) int { return cmp.Compare(a.Node, b.Node) })
}

// hash returns the same value on all nodes with the same state, whether it came from the log or
// from a snapshot.
func (s *State) hash() string {
	c := *s
	c.Format = 0 // the format describes the encoding, not the content
	b, err := json.Marshal(&c)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}
