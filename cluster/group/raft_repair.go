package group

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A raftRepair corrects Raft's private view of its log after a failed write. Only Raft's main loop may
// change that view, and the logger is the only code of this package that the loop calls at the right time.
type raftRepair struct {
	hclog.Logger
	logs raft.LogStore
	// view is nil until Raft is open. Nothing is written before then.
	view atomic.Pointer[raftLogView]
}

// A raftLogView points to the private fields that describe Raft's log.
type raftLogView struct {
	raft                        *raft.Raft
	latest, committed           *raft.Configuration
	latestIndex, committedIndex *uint64
	// published is the copy of latest that other goroutines read.
	published *atomic.Value
	// lastLock guards lastIndex and lastTerm.
	lastLock            *sync.Mutex
	lastIndex, lastTerm *uint64
}

// attach finds the private fields of r.
func (p *raftRepair) attach(r *raft.Raft) error {
	v := &raftLogView{raft: r}
	err := errors.Join(
		bindField(r, "configurations.latest", &v.latest), bindField(r, "configurations.latestIndex", &v.latestIndex),
		bindField(r, "configurations.committed", &v.committed), bindField(r, "configurations.committedIndex", &v.committedIndex),
		bindField(r, "latestConfiguration", &v.published),
		bindField(r, "lastLock", &v.lastLock), bindField(r, "lastLogIndex", &v.lastIndex), bindField(r, "lastLogTerm", &v.lastTerm))
	if err == nil {
		p.view.Store(v)
	}
	return err
}

// Info implements hclog.Logger. A leader adopts a new configuration even if it could not store the
// entry, and then steps down. It would count votes by a configuration that no log has.
func (p *raftRepair) Info(msg string, args ...any) {
	if v := p.view.Load(); v != nil && msg == "entering follower state" && *v.latestIndex > v.raft.LastIndex() {
		*v.latest, *v.latestIndex = *v.committed, *v.committedIndex // a change begins only when the last is committed
		v.published.Store(v.latest.Clone())
	}
	p.Logger.Info(msg, args...)
}

// Error implements hclog.Logger. A follower that has deleted conflicting entries, and cannot store the
// new ones, still counts the deleted ones. It would refuse every later append.
func (p *raftRepair) Error(msg string, args ...any) {
	if v := p.view.Load(); v != nil && msg == "failed to append to logs" {
		if err := v.shortenTo(p.logs); err != nil {
			p.Debug("cannot read the end of the log", "error", err)
		}
	}
	p.Logger.Error(msg, args...)
}

// shortenTo makes the view end where the log does, as a restart would.
func (v *raftLogView) shortenTo(logs raft.LogStore) error {
	var last raft.Log
	index, err := logs.LastIndex()
	if err == nil && index > 0 {
		err = logs.GetLog(index, &last)
	}
	v.lastLock.Lock()
	defer v.lastLock.Unlock()
	if err == nil && last.Index < *v.lastIndex {
		*v.lastIndex, *v.lastTerm = last.Index, last.Term
	}
	return err
}
