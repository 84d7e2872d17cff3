package store

import (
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

// examineLog verifies a log and its snapshots, and returns their extent. hasLog and applied are those of whole.
func examineLog(logs checkedLog, snapshots snapshotStore, hasLog bool, applied uint64) (e extent, err error) {
	if e.first, err = logs.FirstIndex(); err != nil {
		return e, fmt.Errorf("read log %s: %w", logs.path, err)
	}
	if e.last, err = logs.LastIndex(); err != nil {
		return e, fmt.Errorf("read log %s: %w", logs.path, err)
	}
	found, err := snapshots.examine()
	if err != nil {
		return e, fmt.Errorf("read snapshots in %s: %w", snapshots.dir, err)
	}
	e.snapshot, e.lastTerm = found.usable, found.lastTerm
	// Raft falls back to an older snapshot, which is enough only if the log has all that came after it.
	if found.damage != nil && (e.snapshot == 0 || e.whole(hasLog, max(applied, found.newest)) != nil) {
		return e, found.damage
	}
	if err := e.whole(hasLog, applied); err != nil {
		return e, fmt.Errorf("%s: %w", logs.path, err)
	}
	if err := logs.verify(e); err != nil || e.last == 0 {
		return e, err
	}
	var last raft.Log
	err = logs.GetLog(e.last, &last)
	e.lastTerm = max(e.lastTerm, last.Term)
	return e, err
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
