package store

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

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
	if s.Snapshots, err = openSnapshots(dir, log); err != nil {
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
