package owner

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestOnlyAWorkingDrainedOwnerServesWhileItsSuccessorStoresTheLog(t *testing.T) {
	const slow = 400 * time.Millisecond
	for name, c := range map[string]struct {
		self       policy.Node
		disk, want time.Duration
	}{
		"a fast disk":        {policy.Node{Drained: true}, 0, 0},
		"a slow disk":        {policy.Node{Drained: true}, slow, slow},
		"a disk that hangs":  {policy.Node{Drained: true}, time.Hour, storesWithin},
		"an owner in fault":  {policy.Node{Drained: true, Faults: []string{"script failed"}}, slow, 0},
		"a move by priority": {policy.Node{}, slow, 0},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			r, began := newLeaseRig(t), time.Now()
			r.stored = began.Add(c.disk)
			it := new(iteration)
			it.was, it.self, it.decision.To = owning, c.self, "id2"
			it.self.Self = true
			r.o.handOverByPolicy(t.Context(), it)
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: the hand-over began after %v, want %v", name, took, c.want)
			}
		})
	}
}
