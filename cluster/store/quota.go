package store

import (
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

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
	// The size includes all that bbolt has mapped, and the blocks include the room of reserveLog.
	return min(at.Size, at.Blocks*statBlock) - int64(s.FreeAlloc)
}

// UsedBy returns the bytes that the log in a group's directory uses.
func (s stores) UsedBy(dir string) int64 {
	return usedIn(filepath.Join(dir, "raft.db"), s.Log.Stats())
}

// Used returns the bytes that the logs of all groups except the default group use.
func (g *Groups) Used() int64 {
	return usedIn(filepath.Join(g.dir, groupLogsFile), g.logs.db.Stats())
}
