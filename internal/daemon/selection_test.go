package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A database is a directory with a file for each of its checks that passes.
type database string

func (d database) passes(t *testing.T, checks ...string) {
	t.Helper()
	if err := os.RemoveAll(string(d)); err != nil {
		t.Fatal(err)
	}
	for _, name := range checks {
		if err := os.MkdirAll(filepath.Join(string(d), name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// file returns a configuration whose first instance follows the primary.
func (d database) file(weight int, rest string) string {
	const script = "vrrp_script %s {\n script \"<%s/%[1]s\"\n %[3]s\n}\n"
	selects := fmt.Sprintf("selects_owner\n weight %d", weight)
	return fmt.Sprintf(script, "primary", d, selects) + fmt.Sprintf(script, "replica", d, selects) + fmt.Sprintf(script, "alive", d, "") +
		daemontest.File(100, "track_script {\n primary\n alive\n }") + rest
}

func secondInstance(script string) string {
	return fmt.Sprintf("vrrp_instance READ {\n interface %s\n virtual_router_id 52\n track_script {\n %s\n }\n virtual_ipaddress {\n %s/24\n }\n}\n",
		daemontest.Link, script, daemontest.VIP.Next())
}

// startDatabases starts a pair whose first node is the primary.
func startDatabases(t *testing.T, w *daemontest.World, weight int, rest string) (all []*daemontest.Machine, a, b database) {
	a, b = database(t.TempDir()), database(t.TempDir())
	a.passes(t, "alive", "primary")
	b.passes(t, "alive", "replica")
	return w.Start(a.file(weight, rest), b.file(weight, rest)), a, b
}

func TestDatabasePairIsJudgedByItsRoles(t *testing.T) {
	for name, tt := range testutil.SampleNamed(map[string]struct {
		weight int
		rest   string
	}{
		"one address":             {},
		"with a weight":           {weight: 20},
		"beside another instance": {rest: secondInstance("alive")},
		"writer and reader":       {rest: secondInstance("replica") + "raft {\n ownership separate\n}\n"},
	}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all, a, b := startDatabases(t, w, tt.weight, tt.rest)
				want := func(when string, state api.HealthState, text string) {
					t.Helper()
					time.Sleep(30 * time.Second)
					for _, m := range all {
						st := m.Status()
						flawed := state == api.Healthy && (len(st.Problems) > 0 || *st.Cluster.Tolerates != 1)
						if st.Health.State != state || !strings.Contains(st.Health.Reason, text) || flawed {
							t.Errorf("%s, %s says %s: %q", when, m, st.Health, st.Warnings)
						}
					}
				}
				want("at the start", api.Healthy, all[0].Name+" serves "+daemontest.VIP.String())
				a.passes(t, "alive", "replica")
				want("without a primary", api.Outage, "script primary")
				b.passes(t, "alive", "primary")
				want("after a switchover", api.Healthy, all[1].Name+" serves "+daemontest.VIP.String())
				a.passes(t, "replica")
				want("with a broken replica", api.Degraded, "script alive")
			})
		})
	}
}

func TestStatusNamesSeparateForAWriterAndAReader(t *testing.T) {
	for _, weight := range testutil.Sample(0, 20) {
		daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
			all, _, _ := startDatabases(t, w, weight, secondInstance("replica"))
			time.Sleep(30 * time.Second)
			for _, m := range all {
				if st := m.Status(); st.Health.State != api.Outage || !strings.Contains(st.Problems[0].Fix.String(), "ownership separate") {
					t.Errorf("with weight %d, %s says %q", weight, m, st.Warnings)
				}
			}
		})
	}
}

// No other node takes the address, so the sessions can go on when the daemon is back, as under keepalived.
func TestRestartOfThePrimarysDaemonResetsNoConnection(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all, _, _ := startDatabases(t, w, 0, "")
		w.AwaitHealthy(all...)
		all[0].Connect(daemontest.VIP)
		all[0].Stop()
		if events := strings.Join(all[0].Events(), "; "); strings.Contains(events, "reset connection") {
			t.Errorf("the stop has reset a connection: %s", events)
		}
		all[0].Start()
		w.AwaitOwner(daemontest.VIP, all[0])
	})
}
