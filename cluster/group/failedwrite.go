package group

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// After two kinds of failed write, Raft's memory differs from its log until a restart:
//   - A leader adopts a configuration that it could not store. It would count votes by it.
//   - A follower still counts the entries that it deleted to make room. It would refuse every append.

var (
	errNotStored   = errors.New("cannot write the log")
	errNotRepaired = errors.New("an earlier write of the log has failed")
)

// A failedWrite is one of those writes.
type failedWrite struct {
	index         uint64 // of its first entry
	configuration bool   // it was the leader's change of the configuration
}

// A repairingLog notices those writes, and stores nothing more until Raft's memory is repaired.
type repairingLog struct {
	raft.LogStore
	snapshots raft.SnapshotStore
	view      *liveView
	failed    atomic.Pointer[failedWrite]
}

// StoreLogs implements raft.LogStore.
func (l *repairingLog) StoreLogs(logs []*raft.Log) error {
	first := logs[0]
	if first == restated {
		l.failed.Store(nil)
		return nil
	}
	if l.failed.Load() != nil {
		return errNotRepaired
	}
	err := l.LogStore.StoreLogs(logs)
	if err == nil || !l.view.opened.Load() {
		return err
	}
	g := l.view.g
	changesVoters := first.Type == raft.LogConfiguration && g.leads(first.Term)
	replacesEntries := first.Index <= g.raft.LastIndex()
	if changesVoters || replacesEntries {
		l.failed.Store(&failedWrite{index: first.Index, configuration: changesVoters})
		g.activity.background(func() { g.trans.loop.inTurn(func(t turn) { l.repair(t) }) })
	}
	return fmt.Errorf("%w: %w", errNotStored, err)
}

// repair makes Raft's memory match the log, if it does not. While it returns false, Raft must get no request.
func (l *repairingLog) repair(t turn) bool {
	failed := l.failed.Load()
	if failed == nil {
		return true
	}
	g := l.view.g
	end, err := l.endBefore(failed.index)
	var committed *raft.Log
	if err == nil && failed.configuration { // a change begins only when the last one is committed
		committed, err = l.configurationAt(end.Index)
	}
	if err == nil {
		err = t.restate(g.raft, end, committed)
	}
	if err != nil {
		g.log.Debug("cannot read the end of the log", "error", err)
	}
	return l.failed.Load() == nil
}

// endBefore returns the last entry before index, or zeros. A failed write may have left entries from index on.
func (l *repairingLog) endBefore(index uint64) (identity.Position, error) {
	var last raft.Log
	if err := l.GetLog(index-1, &last); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return identity.Position{}, err
	}
	return identity.Position{Term: last.Term, Index: last.Index}, nil
}

// configurationAt returns the newest configuration up to index, from the log or else from the newest snapshot.
func (l *repairingLog) configurationAt(index uint64) (*raft.Log, error) {
	snapshots, err := l.snapshots.List()
	if err != nil {
		return nil, err
	}
	snapshot := &raft.SnapshotMeta{}
	if len(snapshots) > 0 {
		snapshot = snapshots[0]
	}
	for ; index > snapshot.Index; index-- {
		var entry raft.Log
		if err := l.GetLog(index, &entry); err != nil {
			return nil, err
		}
		if entry.Type == raft.LogConfiguration {
			return &entry, nil
		}
	}
	return &raft.Log{Index: snapshot.ConfigurationIndex, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(snapshot.Configuration)}, nil
}
