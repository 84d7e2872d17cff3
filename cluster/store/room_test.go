package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestProbeReservesRoomInExistingLogs(t *testing.T) {
	dir := t.TempDir()
	logs := []string{filepath.Join(dir, "default", "raft.db"), filepath.Join(dir, groupsDir, groupLogsFile)}
	for _, path := range logs {
		testutil.Must(t, os.Mkdir(filepath.Dir(path), 0o700))
		testutil.WriteFile(t, path, "entries", 0o600)
	}
	f, err := os.Create(filepath.Join(dir, "other"))
	testutil.Must(t, err)
	defer f.Close()
	canAllocate := !errors.Is(allocate(f, 1), errors.ErrUnsupported)

	testutil.Must(t, ProbeDisk(filepath.Dir(logs[0]), nil).write())
	for _, path := range logs {
		var st unix.Stat_t
		testutil.Must(t, unix.Stat(path, &st))
		if content, err := os.ReadFile(path); string(content) != "entries" || canAllocate && st.Blocks*statBlock < logRoom {
			t.Errorf("%s has %d blocks and %.20q, %v", path, st.Blocks, content, err)
		}
	}
}

func TestCacheThatShrinksKeepsNothingOfItsOldText(t *testing.T) {
	d := &DataDir{path: t.TempDir()}
	for members := 5; members >= 0; members-- {
		testutil.Must(t, d.WriteCache(Cache{Addresses: slices.Repeat([]string{"192.0.2.1:7355"}, members)}))
		if got, err := d.Cache(); err != nil || len(got.Addresses) != members {
			t.Errorf("%+v, %v; want %d addresses", got, err, members)
		}
	}
}
