package cluster

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A node tests its disk in the directory of the Raft log. That must keep the term, leave no file, and clear an earlier fault.
func TestPeriodicDiskTestWritesBesideTheLogAndCleansUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var token pki.Token
		m, _ := startFirst(t, &token)
		testutil.Eventually(t, "a leader", func() bool { return leading(m) != nil })
		before, _ := m.votes.GetUint64([]byte("CurrentTerm"))
		if err := m.testDisk(); err != nil {
			t.Error(err)
		}
		if after, _ := m.votes.GetUint64([]byte("CurrentTerm")); after != before {
			t.Errorf("term %d, was %d", after, before)
		}
		if left, _ := filepath.Glob(filepath.Join(m.opts.DataDir.GroupDir(state.DefaultGroup), "*.new")); len(left) > 0 {
			t.Errorf("left: %v", left)
		}
		m.disk.Note("vote", syscall.ENOSPC, false)
		if m.LogFault() == "" {
			t.Error("no fault")
		}
		testutil.Eventually(t, "the fault to end", func() bool { return m.LogFault() == "" })
	})
}
