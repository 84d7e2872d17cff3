package store

import (
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/internal/raftlog"
)

const (
	keptSnapshots = 2
	// raftTestFile is created and removed by hashicorp/raft whenever a snapshot store opens. The library has no
	// way to skip that, and does not export the name. TestSnapshotStoreOpensWithoutANewFile pins it.
	raftTestFile = "snapshots/permTest"
	// spareFile is empty, and lends its inode to raftTestFile. A full XFS cannot create a file, but can link one.
	spareFile = "snapshots/spare"
	// linkRoom is allocated to spareFile on XFS. With parent pointers, a link needs some hundred free KiB.
	linkRoom = 1 << 20
)

// openSnapshots opens the snapshot store below dir. After one success, that also works on a full disk.
func openSnapshots(dir string, log *slog.Logger) (snapshotStore, error) {
	// The spare is only a precaution. Without it the library creates its file, and reports any failure.
	spare, testFile := filepath.Join(dir, spareFile), filepath.Join(dir, raftTestFile)
	var before unix.Stat_t
	hadRoom := unix.Stat(spare, &before) == nil && before.Blocks > 0
	defer keepSpare(spare, hadRoom)
	if isNoSpace(os.Link(spare, testFile)) && os.Truncate(spare, 0) == nil {
		_ = os.Link(spare, testFile)
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, raftlog.New(log))
	return snapshotStore{files, filepath.Join(dir, "snapshots")}, err
}

// keepSpare prepares the spare for the next start, if it can. On a nearly full disk it only takes its own room back.
func keepSpare(path string, hadRoom bool) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	var disk unix.Statfs_t
	isXFS := unix.Statfs(path, &disk) == nil && disk.Type == unix.XFS_SUPER_MAGIC
	if isXFS && (hadRoom || freeSpace(path) > linkRoom+leftFree) {
		_ = allocate(f, linkRoom)
	}
}
