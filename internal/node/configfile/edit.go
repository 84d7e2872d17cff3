package configfile

import (
	"cmp"
	"errors"
	"maps"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

// An edit of the cluster-wide part of the file needs a leader. This file remembers an edit that had
// none, because it was read at a start or the peer was away.

// An edit is the state of such a change.
type edit struct {
	// due is the text that the daemon is to propose by itself, or nil.
	due *Snapshot
	// obstacle says why the last attempt has changed nothing.
	obstacle string
	// removal is set if that is only another member's file.
	removal *api.PendingRemoval
}

// editedSince reports whether c has a cluster-wide edit that the cluster did not get from the last
// configuration. This program reads both texts, so neither a comment nor a new default is an edit.
func (f *File) editedSince(last Snapshot, c *config.Config) bool {
	shared := func(c *config.Config) placement.Content {
		return placement.ContentOf(placement.InstancesOf(c), placement.HeartbeatOf(c))
	}
	switch {
	case last.At.IsZero():
		return false // the first file of a node may be older than its cluster
	case last.Unshared:
		return true
	case len(last.Files) == 0:
		return len(shared(c)) > 0
	}
	was, err := f.replayed(last, c.Stage)
	return err == nil && !maps.Equal(shared(was), shared(c))
}

// aheadOfCluster reports whether a configuration differs from the cluster because it was edited, and
// not because it is out of date.
func (f *File) aheadOfCluster(c *config.Config, unshared bool) bool {
	s, base := f.cluster.LastKnownState(), f.agreed()
	if !s.Founded() || !differs(s, c) {
		return false
	}
	if base == nil {
		return unshared
	}
	return !placement.Agree(base, placement.ContentOf(placement.InstancesIn(c, s.Instances), placement.HeartbeatOf(c)))
}

// Defer makes a reading due, so that the daemon proposes it once there is a leader.
func (f *File) Defer(r Reading) { f.setEdit(edit{due: &r.of}) }

// Delay records why the due edit has to wait.
func (f *File) Delay(r Reading, why error) {
	removal, _ := errors.AsType[*api.PendingRemoval](why)
	f.setEdit(edit{due: &r.of, obstacle: why.Error(), removal: removal})
}

// Abandon leaves the due edit to the operator.
func (f *File) Abandon(why string) { f.setEdit(edit{obstacle: why}) }

func (f *File) setEdit(e edit) {
	defer f.Changed.Notify()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.edit = e
}

// HasDue reports whether an edit waits to be proposed.
func (f *File) HasDue() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.edit.due != nil
}

// IsDue reports whether a reading has the text of the due edit. Any other text may be half written.
func (f *File) IsDue(r Reading) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.edit.due != nil && f.edit.due.same(r.of)
}

// NotInForce says why the file, or its cluster-wide part, is not in force: for a fault, or for a removal
// that waits. Both are zero if it is in force. It never waits for a comparison.
func (f *File) NotInForce() (fault string, removal *api.PendingRemoval) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch removal = cmp.Or(f.edit.removal, f.pending); {
	case f.refused != nil, !f.drift.ahead.Load():
		return f.refusedLocked(), nil
	case removal != nil:
		return "", removal
	case f.edit.due != nil:
		return cmp.Or(f.edit.obstacle, "its edit is applied as soon as the cluster has a leader"), nil
	}
	return cmp.Or(f.edit.obstacle, "it has an edit that the cluster lacks"), nil
}
