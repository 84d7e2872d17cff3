// Package oldcluster makes a data directory look as if an older release had bootstrapped its cluster.
package oldcluster

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
)

// SetLevel rewrites the feature level in the log of a stopped node. The log must not be compacted yet.
func SetLevel(dataDir string, level int) (err error) {
	s, err := store.Open(filepath.Join(dataDir, store.RaftDir, state.DefaultGroup), true, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Log.Close(), s.Votes.Close()) }()
	last, err := s.Entries.LastIndex()
	if err != nil {
		return err
	}
	for i := range last {
		var entry raft.Log
		if err := s.Entries.GetLog(i+1, &entry); err != nil {
			return fmt.Errorf("read entry %d: %w", i+1, err)
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		c, err := state.DecodeCommand(entry.Data, entry.Index)
		if err != nil {
			return err
		}
		if c.Found != nil {
			c.Found.Level = level
		}
		if entry.Data, err = state.EncodeCommand(c, level); err != nil {
			return err
		}
		if err := s.Entries.StoreLog(&entry); err != nil {
			return err
		}
	}
	return nil
}
