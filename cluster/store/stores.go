package store

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/raftlog"
	"github.com/raftvip/raftvip/cluster/state"
)

// stores is Raft's persistent state for one group.
type stores struct {
	Log       *raftboltdb.BoltStore
	Votes     *VoteStore
	Snapshots raft.SnapshotStore
	// Existing is set if a log or a snapshot already existed.
	Existing bool
}

// Open opens or creates the stores in a group's directory. hasLog says that a log existed, and
// applied is the index of an entry that the node has applied. If less is found, the error wraps
// ErrLogLost.
func Open(dir string, hasLog bool, applied uint64, log *slog.Logger) (s stores, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return s, fmt.Errorf("open log: %w", err)
	}
	path := filepath.Join(dir, "raft.db")
	if err := missingLog(path, hasLog); err != nil {
		return s, err
	}
	if s.Log, err = OpenStore(path); err != nil {
		return s, err
	}
	defer func() {
		if err != nil {
			s.Log.Close()
		}
	}()
	if s.Snapshots, err = raft.NewFileSnapshotStoreWithLogger(dir, 2, raftlog.New(log)); err != nil {
		return s, fmt.Errorf("open snapshots: %w", err)
	}
	have, err := extentOf(s.Log, s.Snapshots)
	if err != nil {
		return s, fmt.Errorf("read log in %s: %w", dir, err)
	}
	if err := have.whole(hasLog, applied); err != nil {
		return s, fmt.Errorf("%s: %w", dir, err)
	}
	s.Existing = !have.empty()
	s.Votes, err = openVotes(dir, have, hasLog)
	return s, err
}

// Close closes the log and the vote store.
func (s stores) Close() error { return errors.Join(s.Log.Close(), s.Votes.Close()) }

// openVotes opens the vote store that belongs to a log.
func openVotes(dir string, have extent, hasLog bool) (*VoteStore, error) {
	path := filepath.Join(dir, "vote")
	fresh := have.empty() && !hasLog
	if fresh {
		// A node without a log was never a voter. Its bootstrap or join was interrupted.
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("open vote: %w", err)
		}
	}
	votes, err := openVoteStore(path, fresh, sameBoot(dir))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(votes.atLeast(have.lastTerm), noteBoot(dir)); err != nil {
		return nil, errors.Join(err, votes.Close())
	}
	return votes, nil
}

// OpenStore opens the log and turns bbolt's panics on damaged pages into errors.
func OpenStore(path string) (s *raftboltdb.BoltStore, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("open log %s: %w: %v", path, ErrLogLost, p)
		}
	}()
	s, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: 2 * time.Second}})
	if err != nil {
		return nil, openError(path, err)
	}
	return s, nil
}

// openError classifies an error from opening a bbolt file.
func openError(path string, err error) error {
	switch {
	case errors.Is(err, berrors.ErrVersionMismatch):
		return fmt.Errorf("open log: %w", &state.NewerError{What: path, Why: "its format is that of another version"})
	case errors.Is(err, berrors.ErrTimeout), isErrno(err):
		return fmt.Errorf("open log %s: %w", path, err) // no data is lost: out of space, descriptors or permission
	}
	return fmt.Errorf("open log %s: %w: %w", path, ErrLogLost, err)
}

// isErrno reports whether err is a system call error other than EIO, which indicates damage.
func isErrno(err error) bool {
	_, is := errors.AsType[syscall.Errno](err)
	return is && !errors.Is(err, syscall.EIO)
}

// A BoundedLog refuses new entries while the logs of its cluster exceed their quota on a shared
// disk. Raft continues after it has compacted old entries.
type BoundedLog struct {
	raft.LogStore
	Max  int64        // bytes
	Used func() int64 // by all logs of the cluster
}

// StoreLogs implements raft.LogStore.
func (l *BoundedLog) StoreLogs(logs []*raft.Log) error {
	var size int64
	for _, e := range logs {
		size += int64(len(e.Data) + len(e.Extensions))
	}
	if used := l.Used(); used+size > l.Max {
		return fmt.Errorf("the cluster's logs take %d MiB, and may take %d here", (used+size)>>20, l.Max>>20)
	}
	return l.LogStore.StoreLogs(logs)
}

// StoreLog implements raft.LogStore.
func (l *BoundedLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// usedIn returns the bytes in use in a bbolt file. A file that cannot be examined counts as empty;
// the following write reports the error.
func usedIn(path string, s bbolt.Stats) int64 {
	var at unix.Stat_t
	if err := unix.Stat(path, &at); err != nil {
		return 0
	}
	return at.Blocks*512 - int64(s.FreeAlloc) // the file size is only what bbolt has mapped
}

// UsedBy returns the bytes that the log in a group's directory uses.
func (s stores) UsedBy(dir string) int64 {
	return usedIn(filepath.Join(dir, "raft.db"), s.Log.Stats())
}

// Used returns the bytes that the logs of all groups except the default group use.
func (g *Groups) Used() int64 {
	return usedIn(filepath.Join(g.dir, groupLogsFile), g.logs.db.Stats())
}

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
