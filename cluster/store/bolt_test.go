package store

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/testutil"
)

// A damaged page either does not matter, or is an error at each attempt. No later read may panic.
func TestOverwrittenPageIsAnErrorAtEachAttempt(t *testing.T) {
	const entries = 200
	path := filepath.Join(t.TempDir(), "raft.db")
	log, err := OpenStore(path)
	testutil.Must(t, err)
	var all []*raft.Log
	for i := range uint64(entries) {
		all = append(all, &raft.Log{Index: i + 1, Term: 1, Data: make([]byte, 100)})
	}
	testutil.Must(t, errors.Join(log.StoreLogs(all), log.Close()))
	whole, err := os.ReadFile(path)
	testutil.Must(t, err)
	page, refused := os.Getpagesize(), 0
	for at := 2 * page; at < len(whole); at += page {
		damaged := bytes.Clone(whole)
		copy(damaged[at:], bytes.Repeat([]byte{0x7f}, page))
		testutil.Must(t, os.WriteFile(path, damaged, 0o600))
		log, err := OpenStore(path)
		if err == nil {
			for _, want := range all {
				testutil.Must(t, log.GetLog(want.Index, new(raft.Log)))
			}
			testutil.Must(t, log.Close())
			continue
		}
		refused++
		if _, again := OpenStore(path); !errors.Is(err, ErrLogLost) || again == nil || again.Error() != err.Error() {
			t.Errorf("page %d: OpenStore = %v, and then %v; want ErrLogLost twice", at/page, err, again)
		}
	}
	if refused == 0 {
		t.Error("no damaged page was noticed")
	}
}
