//go:build vm

package trial

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// vmInterval is how often a guest probes: each millisecond would be most of what it does.
const vmInterval = 10 * time.Millisecond

func named(t *testing.T, names ...string) []Fault {
	t.Helper()
	faults, err := Find(names...)
	testutil.Must(t, err)
	return faults
}

func mustTry(t *testing.T, r *Rig, f Fault) Result {
	t.Helper()
	res, err := r.Try(t.Context(), f, 500*time.Millisecond)
	testutil.Must(t, err)
	t.Logf("%s: %s -> %s -> %s, gap %v", f.Name, res.From, res.During, res.To, res.Gap)
	return res
}

// TestPromisesHoldWithEveryGuard judges each promise of docs/safety.md with each guard, by the same faults.
func TestPromisesHoldWithEveryGuard(t *testing.T) {
	for _, guard := range []string{"bpf-tcx", "bpf-clsact", "nft", "lifetime"} {
		t.Run(guard, func(t *testing.T) {
			path, pins := setup(t)
			netlab.NeedsGuard(t, guard)
			s := Setup{Interval: vmInterval}
			if guard == "lifetime" { // its faults last twenty times as long
				s.Interval *= 5
			}
			r := open(t, Raftvip{Binary: path, Guard: guard, PinDir: pins, Ranked: true}, s)
			var results []Result
			for _, f := range named(t, "kill", "freeze", "isolate", "drain") {
				results = append(results, mustTry(t, r, f))
			}
			each := func(holds func(Result) bool) func(*testing.T) {
				return func(t *testing.T) {
					if i := slices.IndexFunc(results, func(r Result) bool { return !holds(r) }); i >= 0 {
						t.Errorf("%+v", results[i])
					}
				}
			}
			nodes := r.System.(*raftvip).cluster.Nodes
			t.Run("P1", func(t *testing.T) { netlab.MustHoldP1(t, r.Prober) })
			t.Run("P2", each(func(r Result) bool { return r.OK() && r.Gap <= 3*r.Detection+r.Stall }))
			t.Run("P3", each(func(r Result) bool { return r.During == r.Best && r.To == r.From }))
			t.Run("P4", func(t *testing.T) { sameAddresses(t, r, nodes) })
			t.Run("P5", func(t *testing.T) { movesAreExplained(t, nodes, 2*len(results)) })
			t.Run("P6", func(t *testing.T) { badFileChangesNothing(t, r, nodes[0]) })
		})
	}
}

// sameAddresses adds an address on a standby: all nodes list it, and the owner has it.
func sameAddresses(t *testing.T, r *Rig, nodes []*e2e.Node) {
	added := r.Lab.VIP4(101)
	_, err := nodes[2].Must(t.Context(), "vip", "add", added.String()+"/24@eth0")
	testutil.Must(t, err)
	testutil.Must(t, waitFor(t.Context(), time.Minute, "one list on all nodes", func() error {
		lists := make([][]api.VIP, len(nodes))
		for i, n := range nodes {
			testutil.Must(t, api.NewClient(n.Socket).Call(t.Context(), api.PathVIPs, struct{}{}, &lists[i]))
			if len(lists[i]) != len(r.Addresses)+1 || !reflect.DeepEqual(lists[i], lists[0]) {
				return fmt.Errorf("%+v", lists)
			}
		}
		return nil
	}))
	testutil.Must(t, r.System.(*raftvip).cluster.WaitHeldBy(t.Context(), nodes[0], added))
}

func movesAreExplained(t *testing.T, nodes []*e2e.Node, want int) {
	for _, n := range nodes {
		all, err := n.History(t.Context())
		testutil.Must(t, err)
		explained := slices.DeleteFunc(slices.Clone(all), func(m api.Move) bool { return m.From == "" || m.From == m.To || m.Reason == "" })
		if len(explained) < want {
			t.Errorf("%s explains %d of %d moves: %+v", n.Name, len(explained), want, all)
		}
	}
}

func badFileChangesNothing(t *testing.T, r *Rig, owner *e2e.Node) {
	_, err := owner.WriteFile("raftvip.conf", "vrrp_instance V1 {\n    priority 3000\n}\n")
	testutil.Must(t, err)
	if _, err := owner.Must(t.Context(), "reload"); err == nil || !strings.Contains(err.Error(), "raftvip.conf:2") {
		t.Errorf("reload: %v", err)
	}
	_, err = r.Settle(t.Context())
	testutil.Must(t, err)
}

// TestClockStepsDoNotDisturbOwnership steps the wall clock of all nodes: the owner goes on answering, and is replaced
// when it dies, by nodes whose certificates were made at another time.
func TestClockStepsDoNotDisturbOwnership(t *testing.T) {
	path, pins := setup(t)
	r := open(t, Raftvip{Binary: path, PinDir: pins}, Setup{Interval: vmInterval})
	const year = 365 * 24 * time.Hour
	for _, by := range []time.Duration{time.Hour, -2 * time.Hour, 3 * year, -20 * year, 17*year + time.Hour} {
		t.Run(by.String(), func(t *testing.T) {
			before, err := r.System.(Elector).Election(t.Context(), r.Lab.Node(0))
			testutil.Must(t, errors.Join(err, netlab.StepClock(by)))
			from := boottime.Now()
			time.Sleep(3 * time.Second)
			if silences := netlab.Silences(r.Prober.Since(from), r.VIPs, from, boottime.Now(), 5*vmInterval); len(silences) > 0 {
				t.Fatal(silences)
			}
			if after, err := r.System.(Elector).Election(t.Context(), r.Lab.Node(0)); after != before || err != nil {
				t.Errorf("term %d, and %d before the step (%v)", after, before, err)
			}
			if res := mustTry(t, r, named(t, "kill")[0]); !res.OK() {
				t.Errorf("%+v", res)
			}
		})
	}
	netlab.MustHoldP1(t, r.Prober)
}
