package owner

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A new owner opens its gate at once. It reports when the takeovers are over, unless only its loop
// can silence the addresses.
func TestNewOwnerReportsAfterItsTakeovers(t *testing.T) {
	for _, guarded := range []bool{true, false} {
		testutil.Synctest(t, func(t *testing.T) {
			g := &fakeGroup{state: state.State{ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}}}}
			g.o = ownerOf(g)
			g.o.cfg.Rush, g.o.cfg.Silent = &wait.Rush{}, guarded
			stepped := make(chan struct{})
			go func() { g.o.step(t.Context()); close(stepped) }()
			synctest.Wait()
			if _, open := g.o.cfg.Gate.Term(); !open || g.told.Owning == guarded {
				t.Errorf("guarded %t: gate open %t, reported %t", guarded, open, g.told.Owning)
			}
			<-stepped
			if g.o.step(t.Context()); !g.told.Owning {
				t.Errorf("guarded %t: the ownership is never reported", guarded)
			}
		})
	}
}

func TestTimeOfTheLastAddressToComeUp(t *testing.T) {
	const began, now = 10, 20
	for name, tt := range map[string]struct {
		kept []vip.AddressStatus
		want time.Duration
	}{
		"the later of two": {[]vip.AddressStatus{{State: vip.StatePresent, Present: true, Since: 12},
			{State: vip.StatePresent, Present: true, Since: 11}}, 12},
		"kept through a lapse": {[]vip.AddressStatus{{State: vip.StatePresent, Present: true, Since: 5}}, now},
		"an empty group":       {nil, began},
		"none is up":           {[]vip.AddressStatus{{State: vip.StateFailed, Since: 12}}, now},
	} {
		if got := lastUp(tt.kept, began, now); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}
