package group

import (
	"time"

	"github.com/hashicorp/raft"
)

// A takeover counts as over when it has made no step for rushStep, plus rushPerGroup for each
// ownership group. The elections of many groups advance in batches, one sync apart.
const (
	rushStep     = 3 * time.Millisecond
	rushPerGroup = 250 * time.Microsecond
)

// extendRush records a step of a takeover; see Options.Rush.
func (g *Group) extendRush() {
	g.rush.Extend(rushStep + time.Duration(len(g.members().Groups))*rushPerGroup)
}

// A yieldingLog postpones the empty entry with which a leader begins its term, if the lease does not
// need that entry. Its syncs on all nodes would delay the addresses, and the votes of other groups.
type yieldingLog struct {
	raft.LogStore
	view *liveView
}

// StoreLogs implements raft.LogStore.
func (l *yieldingLog) StoreLogs(logs []*raft.Log) error {
	g := l.view.g
	emptyEntry := len(logs) == 1 && logs[0].Type == raft.LogNoop
	beginsTerm := emptyEntry && l.view.opened.Load() && g.leads(logs[0].Term)
	if beginsTerm && g.appliedAll() {
		g.extendRush()
		<-g.rush.Over()
	}
	return l.LogStore.StoreLogs(logs)
}

// A yieldingTransport postpones a new leader's first append to each node, if the votes already
// support a lease, as those of a transfer do. It spends at most a quarter of that lease.
type yieldingTransport struct {
	*leaseTransport
	view *liveView
}

// AppendEntries implements raft.Transport.
func (t yieldingTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	g := t.view.g
	first := !isHeartbeat(args) && len(args.Entries) == 0 && args.PrevLogTerm < args.Term
	firstToNode := first && !isThirdVoter(id)
	competesWithTakeover := firstToNode && g.rush.Running() && t.view.opened.Load()
	if competesWithTakeover && g.appliedAll() {
		if left := t.fence.supportLeft(args.Term); left > 0 {
			select {
			case <-g.rush.Over():
			case <-time.After(left / 4):
			}
		}
	}
	return t.leaseTransport.AppendEntries(id, target, args, resp)
}
