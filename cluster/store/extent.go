package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"
)

// An extent is the range of entries that a node's log and snapshots cover.
type extent struct {
	first, last uint64 // of the log; 0 if it is empty
	lastTerm    uint64 // the newest term in either
	snapshot    uint64 // last index of the newest snapshot; 0 if there is none
}

func (e extent) empty() bool { return e.last == 0 && e.snapshot == 0 }

// extentOf returns the extent of a log and its snapshots.
func extentOf(logs raft.LogStore, snapshots raft.SnapshotStore) (e extent, err error) {
	if e.first, err = logs.FirstIndex(); err != nil {
		return e, err
	}
	if e.last, err = logs.LastIndex(); err != nil {
		return e, err
	}
	if e.last > 0 {
		var entry raft.Log
		if err := logs.GetLog(e.last, &entry); err != nil {
			return e, err
		}
		e.lastTerm = entry.Term
	}
	list, err := snapshots.List()
	if err != nil {
		return e, err
	}
	var unusable error
	for _, s := range list {
		e.lastTerm = max(e.lastTerm, s.Term)
		if err := testSnapshot(snapshots, s.ID); err != nil { // Raft falls back to an older one
			unusable = cmp.Or(unusable, err)
			continue
		}
		e.snapshot = max(e.snapshot, s.Index)
	}
	if e.snapshot == 0 {
		return e, unusable
	}
	return e, nil
}

// testSnapshot has the store verify a snapshot's checksum.
func testSnapshot(snapshots raft.SnapshotStore, id string) error {
	_, content, err := snapshots.Open(id)
	switch {
	case err == nil:
		return content.Close()
	case isErrno(err) && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return fmt.Errorf("%w: snapshot %s: %w", ErrLogLost, id, err)
}

// whole returns an error if entries are missing. hasLog says that a log existed, and applied is the
// index of an entry that this node has applied. A node that has lost acknowledged entries must not
// vote under its old identity, because the cluster could lose them too.
func (e extent) whole(hasLog bool, applied uint64) error {
	switch end := max(e.last, e.snapshot); {
	case hasLog && e.empty():
		return fmt.Errorf("%w: it is empty, but this node had one and may have voted", ErrLogLost)
	case end < applied:
		return fmt.Errorf("%w: it ends at entry %d, but this node had applied entry %d", ErrLogLost, end, applied)
	case e.first > e.snapshot+1:
		return fmt.Errorf("%w: it begins at entry %d, and the snapshot of what came before is gone", ErrLogLost, e.first)
	}
	return nil
}

// missingLog returns an error if a log file existed and is gone. Call it before opening the file,
// which would create a new one.
func missingLog(path string, hasLog bool) error {
	if _, err := os.Stat(path); !hasLog || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("open log %s: %w: the file is gone, but this node had one and may have voted", path, ErrLogLost)
}

// lostBolt is missingLog for a bbolt file, which is never empty. bbolt would take an empty one for new.
func lostBolt(path string, hasLog bool) error {
	if info, err := os.Stat(path); hasLog && err == nil && info.Size() == 0 {
		return fmt.Errorf("open log %s: %w: the file is empty, but this node had a log and may have voted", path, ErrLogLost)
	}
	return missingLog(path, hasLog)
}
