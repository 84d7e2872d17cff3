package store

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

// The library truncates the file with which it tests the directory. That must be the spare.
func TestSnapshotStoreOpensWithoutANewFile(t *testing.T) {
	dir := t.TempDir()
	reopen := func() {
		s, err := Open(dir, false, 0, slog.New(slog.DiscardHandler))
		testutil.Must(t, err)
		testutil.Must(t, s.Close())
	}
	reopen()
	spare := filepath.Join(dir, spareFile)
	testutil.Must(t, os.Truncate(spare, 1))
	reopen()
	if content, err := os.ReadFile(spare); err != nil || len(content) > 0 {
		t.Errorf("hashicorp/raft has not used %s, so a node cannot start on a full XFS: %v", raftTestFile, err)
	}
}
