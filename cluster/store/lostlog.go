package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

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
	for _, s := range list {
		e.snapshot, e.lastTerm = max(e.snapshot, s.Index), max(e.lastTerm, s.Term)
	}
	return e, nil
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

// bootFile is in the directory of the log. It holds the machine's boot ID from when the group was
// last opened.
const bootFile = "boot"

// sameBoot reports whether the machine has not rebooted since the group was last opened. If so,
// writes without a sync have survived. In doubt it returns false.
func sameBoot(dir string) bool {
	boot, err := bootID()
	if err != nil {
		return false
	}
	last, err := os.ReadFile(filepath.Join(dir, bootFile))
	return err == nil && strings.TrimSpace(string(last)) == boot
}

// noteBoot records the boot ID for sameBoot. If the record is lost, a reserved vote counts as cast.
func noteBoot(dir string) error {
	boot, err := bootID()
	if err != nil {
		return nil // without a boot ID, the next start assumes a reboot
	}
	if err := os.WriteFile(filepath.Join(dir, bootFile), []byte(boot+"\n"), 0o600); err != nil {
		return fmt.Errorf("note boot: %w", err)
	}
	return nil
}

// bootID returns the ID of the machine's current boot (random(4)).
func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err == nil && strings.TrimSpace(string(b)) == "" {
		err = errors.New("empty boot ID")
	}
	return strings.TrimSpace(string(b)), err
}
