package reports

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/pauses"
	"github.com/raftvip/raftvip/cluster/state"
)

// A Table holds the newest report of every node.
type Table struct {
	now func() time.Duration

	mu     sync.Mutex
	own    Report
	seen   map[string]seenAt
	pushed map[string]Pushed
	stamps stamps
	// ownOffset is how far this node's wall clock is ahead of the leader's, by its last reply.
	ownOffset time.Duration
}

type seenAt struct {
	report Seen
	at     time.Duration
}

func newTable(now func() time.Duration) *Table {
	return &Table{now: now, seen: make(map[string]seenAt), pushed: make(map[string]Pushed)}
}

// Put stores a report, and reports whether it has changed in a way that calls for action.
func (t *Table) Put(r Seen) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, ok := t.seen[r.NodeID]
	at := t.now() - r.Age
	// A stamp that was delayed may date a report slightly after its successor.
	if ok && old.at > at && (r.Stamp == old.report.Stamp || !r.Clock.After(old.report.Clock)) {
		return false
	}
	t.seen[r.NodeID] = seenAt{r, at}
	caughtUp := r.Applied > old.report.Applied+reportLag
	hasNews := !bytes.Equal(old.report.Health, r.Health) || old.report.Address != r.Address || old.report.Leaving != r.Leaving
	return !ok || caughtUp || hasNews
}

// Relayed returns the reports, sorted by node ID, without the newer health reports that All has.
func (t *Table) Relayed() []Seen {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	out := make([]Seen, 0, len(t.seen))
	for _, s := range t.seen {
		s.report.Age = now - s.at
		out = append(out, s.report)
	}
	slices.SortFunc(out, func(a, b Seen) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}

// Understates reports whether this node's last report is so far behind a version that a leader may not hand over to it.
func (t *Table) Understates(version uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return version > t.own.Applied+reportLag
}

// KeepOnly drops the reports of nodes that are no longer members.
func (t *Table) KeepOnly(nodes map[string]state.NodeRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.seen, func(id string, _ seenAt) bool { _, ok := nodes[id]; return !ok })
}

// All returns the newest report of every node, as received from the leader or from that node.
func (t *Table) All() []Seen { return t.withOwnHealth(withPushes(t.Relayed(), t.Pushes(), t.now())) }

// Pauses returns what the reports say about pauses.
func (t *Table) Pauses() (peers []pauses.Peer) {
	t.mu.Lock()
	offset := t.ownOffset
	t.mu.Unlock()
	for _, r := range t.Relayed() {
		peers = append(peers, pauses.Peer{NodeID: r.NodeID, Auto: r.Auto, Fresh: r.Age < Fresh, Behind: offset - r.ClockOffset})
	}
	return peers
}

// withOwnHealth gives this node's report its newest health report. The table gets that only with the next
// report, which can wait for a call to a dead leader.
func (t *Table) withOwnHealth(reports []Seen) []Seen {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, r := range reports {
		if r.NodeID == t.own.NodeID {
			reports[i].Health = t.own.Health
		}
	}
	return reports
}
