package store

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestLogQuotaRefusesFurtherEntries(t *testing.T) {
	dir := t.TempDir()
	disk, err := Open(dir, false, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	log := &BoundedLog{LogStore: disk.Log, Max: 4 << 20, Used: func() int64 { return disk.UsedBy(dir) }}
	index := uint64(0)
	fill := func() error {
		for range 100 {
			if err := log.StoreLog(&raft.Log{Index: index + 1, Term: 1, Data: make([]byte, 256<<10)}); err != nil {
				return err
			}
			index++
		}
		return nil
	}
	err = fill()
	if err == nil || !strings.Contains(err.Error(), "may take 4 here") {
		t.Fatalf("after %d entries: %v", index, err)
	}
	if used := disk.UsedBy(dir); index < 8 || used > log.Max {
		t.Errorf("%d entries, %d bytes", index, used)
	}
	// Raft removes what is in a snapshot; the file stays as long as it is.
	if err := log.DeleteRange(1, index-1); err != nil {
		t.Fatal(err)
	}
	before := index
	if err := fill(); err == nil || index < before+6 {
		t.Errorf("%d entries after the removal of %d: %v", index-before, before-1, err)
	}
}
