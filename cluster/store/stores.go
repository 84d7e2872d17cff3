package store

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// stores is Raft's persistent state for one group.
type stores struct {
	// Entries is Log with checksums. Raft uses it.
	Entries   raft.LogStore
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
	if err := lostBolt(path, hasLog); err != nil {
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
	entries := checkedLog{s.Log, path}
	snapshots, err := openSnapshots(dir, log)
	if err != nil {
		return s, fmt.Errorf("open snapshots: %w", err)
	}
	s.Entries, s.Snapshots = entries, snapshots
	have, err := examineLog(entries, snapshots, hasLog, applied)
	if err != nil {
		return s, err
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

// OpenStore opens the log. The error for a damaged file wraps ErrLogLost.
func OpenStore(path string) (*raftboltdb.BoltStore, error) {
	return openBolt(path, defaultShape, func(o bbolt.Options) (*raftboltdb.BoltStore, error) {
		return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &o})
	})
}

// defaultShape refuses a bucket whose name is damaged, because raft-boltdb would create an empty one in its place.
func defaultShape(tx *bbolt.Tx) error {
	return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
		if b == nil || string(name) != "logs" && string(name) != "conf" {
			return fmt.Errorf("the bucket %.20q is damaged", name)
		}
		return nil
	})
}
