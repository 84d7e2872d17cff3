package group

import (
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// groupSnapshots wraps a snapshot store to report what Raft does not. It gives the fence the
// configuration of each installed snapshot. It gives the state machine the last entry of each
// snapshot that is taken or restored.
type groupSnapshots struct {
	raft.SnapshotStore
	fence      *fence
	installing *installs
	machine    *stateMachine
}

// Create implements raft.SnapshotStore. For a snapshot from the leader, Raft's main loop calls it,
// so installations and appends are ordered. A local snapshot changes no configuration.
func (s groupSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	switch {
	case err != nil:
		return nil, err
	case s.installing.has(term, index):
		return &notingSink{sink, func() { s.fence.setVoters(votersOf(configuration)) }}, nil
	}
	return &notingSink{sink, func() { s.machine.snapshotted(identity.Position{Term: term, Index: index}) }}, nil
}

// Open implements raft.SnapshotStore.
func (s groupSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.SnapshotStore.Open(id)
	if err != nil {
		return meta, r, err
	}
	return meta, &snapshotReader{r, identity.Position{Term: meta.Term, Index: meta.Index}}, nil
}

// A notingSink calls complete when the snapshot has been written.
type notingSink struct {
	raft.SnapshotSink
	complete func()
}

// Close implements raft.SnapshotSink.
func (s *notingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	s.complete()
	return nil
}

// A snapshotReader is the content of a snapshot, together with its last entry.
type snapshotReader struct {
	io.ReadCloser
	end identity.Position
}

// endOf returns the last entry of a snapshot that Raft gives to the state machine, or the
// zero value if it is unknown.
func endOf(r io.ReadCloser) identity.Position {
	for {
		switch in := r.(type) {
		case *snapshotReader:
			return in.end
		case raft.ReadCloserWrapper:
			r = in.WrappedReadCloser()
		default:
			return identity.Position{}
		}
	}
}

// dropReplaced deletes the log up to the end of a snapshot, unless the log has the snapshot's last
// entry (Raft thesis, figure 5.3). Raft keeps those entries although they may never have been
// committed, and would replicate them as leader. Raft itself handles the entries after the
// snapshot.
func dropReplaced(logs raft.LogStore, end identity.Position) error {
	first, err := logs.FirstIndex()
	nothingReplaced := first == 0 || first > end.Index
	if err != nil || nothingReplaced {
		return err
	}
	var entry raft.Log
	switch err := logs.GetLog(end.Index, &entry); {
	case err == nil && entry.Term == end.Term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	return logs.DeleteRange(first, min(last, end.Index))
}

// reachesInto reports whether an append starts within, or just after, the snapshot that ends at
// end.
func reachesInto(req *raft.AppendEntriesRequest, end identity.Position) bool {
	return end.Index > 0 && req.PrevLogEntry <= end.Index
}

// afterSnapshot rewrites an append that reachesInto a snapshot. Raft looks for the previous entry
// in its log, and checks the snapshot only while the log has nothing newer. After one lost reply or
// failed write it would reject every append forever. So afterSnapshot removes the entries that the
// snapshot covers, which are committed, and compares the snapshot's last entry itself.
func afterSnapshot(req *raft.AppendEntriesRequest, end identity.Position) *raft.AppendEntriesRequest {
	known := min(end.Index-req.PrevLogEntry, uint64(len(req.Entries)))
	last := identity.Position{Term: req.PrevLogTerm, Index: req.PrevLogEntry + known}
	if known > 0 {
		last.Term = req.Entries[known-1].Term
	}
	if last.Index == end.Index && last != end {
		return req // from a deposed leader: Raft rejects it
	}
	rest := *req
	rest.PrevLogEntry = 0
	rest.PrevLogTerm = 0
	rest.Entries = req.Entries[known:]
	// Local entries beyond the request may be from another leader, and must not be committed.
	rest.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	return &rest
}

// excludeSnapshots keeps other snapshots from Raft until done is called. Raft does not check a
// rewritten append, so no newer snapshot may be installed between the comparison and the append.
func (t *leaseTransport) excludeSnapshots() (done func()) {
	select {
	case t.snapshotTurn <- struct{}{}:
		return func() { <-t.snapshotTurn }
	case <-t.done:
		return func() {}
	}
}

// installs counts the snapshots from leaders that Raft has not replied to yet.
type installs struct {
	mu   sync.Mutex
	sent map[[2]uint64]int // by term and index
}

// begin records a snapshot until end is called.
func (i *installs) begin(term, index uint64) (end func()) {
	key := [2]uint64{term, index}
	add := func(n int) {
		i.mu.Lock()
		defer i.mu.Unlock()
		if i.sent == nil {
			i.sent = make(map[[2]uint64]int)
		}
		i.sent[key] += n
		if i.sent[key] == 0 {
			delete(i.sent, key)
		}
	}
	add(1)
	return func() { add(-1) }
}

func (i *installs) has(term, index uint64) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.sent[[2]uint64{term, index}] > 0
}
