package daemon_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var second = netip.MustParseAddr("192.0.2.101")

// withSecond is File with a second address.
func withSecond(priority int) string {
	return daemontest.File(priority, "virtual_ipaddress_excluded {", second.String()+"/24", "}")
}

func mustReload(t *testing.T, m *daemontest.Machine, file string) api.ReloadResult {
	t.Helper()
	result, err := m.Reload(file)
	testutil.Must(t, err)
	return result
}

func mentions(lines []string, text string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, text) })
}

func TestReloadOfAPriorityMovesTheAddress(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		all[1].Events()
		result := mustReload(t, all[1], daemontest.File(200))
		if !mentions(result.Here, "priority") || len(result.Changes) > 0 {
			t.Errorf("the result is %+v, want a change of this node alone", result)
		}
		w.AwaitOwner(daemontest.VIP, all[1])
		wantOrder(t, all[1].Events(), "systemd reloading", "systemd ready")
	})
}

func TestReloadOnAStandbyAddsAnAddressWithoutAMove(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		before := w.Takeovers()
		if result := mustReload(t, all[2], withSecond(50)); !mentions(result.Changes, second.String()) {
			t.Errorf("the result is %+v", result)
		}
		w.AwaitOwner(second, all[0])
		time.Sleep(5 * time.Second)
		if got := w.Takeovers() - before; got != 1 {
			t.Errorf("%d addresses were taken, want only the new one", got)
		}
		if drift := all[0].Status().Config.Drift; !mentions(drift, second.String()) {
			t.Errorf("the file that lacks the address differs in %q", drift)
		}
	})
}

func TestDryRunOfAReloadChangesNothing(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		m := all[1]
		version := m.Node().State().Version
		m.Events()
		m.WriteConfig(withSecond(200))
		planned := daemontest.Must[api.ReloadResult](m, api.PathReload, api.ReloadRequest{DryRun: true})
		m.WriteConfig("vrrp_instance {")
		if _, err := daemontest.Call[api.ReloadResult](m, api.PathReload, api.ReloadRequest{DryRun: true}); err == nil {
			t.Error("the dry run accepts a broken file")
		}
		time.Sleep(5 * time.Second)
		if events, refused := m.Events(), m.Status().Config.Error; len(events) > 0 || refused != "" || m.Node().State().Version != version {
			t.Errorf("the dry runs caused %q, the error %q and version %d after %d", events, refused, m.Node().State().Version, version)
		}
		done := mustReload(t, m, withSecond(200))
		if !slices.Equal(planned.Changes, done.Changes) || !slices.Equal(planned.Here, done.Here) || len(done.Changes) == 0 {
			t.Errorf("the dry run said %+v, the reload %+v", planned, done)
		}
	})
}

func TestReloadOfABrokenFileKeepsTheOldOneAndTellsAllNodes(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		if _, err := all[0].Reload(daemontest.File(50, "priority many")); err == nil || !strings.Contains(err.Error(), "raftvip.conf:8") {
			t.Errorf("the error is %v, want one with file and line", err)
		}
		time.Sleep(3 * time.Second)
		if st := all[1].Status(); st.Nodes[0].ConfigError == "" || st.Health.State != api.Degraded || w.Owner(daemontest.VIP) != all[0] {
			t.Errorf("the peer says %v with the error %q, and %v owns", st.Health, st.Nodes[0].ConfigError, w.Owner(daemontest.VIP))
		}
		mustReload(t, all[0], daemontest.File(150))
		w.AwaitHealthy(all...)
	})
}

func TestRefusalByTheClusterAlsoKeepsThePriority(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		_, err := all[1].Reload(daemontest.File(200, "virtual_ipaddress_excluded {", all[2].IP.String()+"/24", "}"))
		if _, refused := errors.AsType[*state.Refusal](err); !refused {
			t.Fatalf("a member's own address as a virtual one: %v", err)
		}
		time.Sleep(5 * time.Second)
		if w.Owner(daemontest.VIP) != all[0] {
			t.Errorf("%v owns: a part of the refused file was applied", w.Owner(daemontest.VIP))
		}
	})
}

func TestOlderFileCannotUndoANewerChange(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		mustReload(t, all[0], withSecond(150))
		w.AwaitOwner(second, all[0])
		if result, err := all[1].Reload(daemontest.File(100)); err == nil && len(result.Pending) == 0 {
			t.Errorf("the older file was accepted: %+v", result)
		}
		time.Sleep(time.Second)
		if w.Owner(second) != all[0] {
			t.Fatal("the older file has removed the address")
		}
		daemontest.Must[api.ReloadResult](all[1], api.PathReload, api.ReloadRequest{Force: true})
		w.AwaitOwner(second, nil)
	})
}

func TestRemovalOnAStandbyWaitsForTheOwnersFile(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(withSecond(150), withSecond(100))
		if result := mustReload(t, all[1], daemontest.File(100)); !mentions(result.Pending, all[0].Name) {
			t.Errorf("the result is %+v, want a removal that waits for %v", result, all[0])
		}
		time.Sleep(time.Second)
		if w.Owner(second) != all[0] {
			t.Fatal("the address went while the owner's file had it")
		}
		mustReload(t, all[0], daemontest.File(150))
		w.AwaitOwner(second, nil)
		w.AwaitHealthy(all...)
	})
}

func TestPriorityReloadsWithoutAQuorum(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		heal := all[2].Isolate()
		time.Sleep(2 * time.Second)
		if result := mustReload(t, all[2], daemontest.File(200)); !mentions(result.Warnings, "may be out of date") {
			t.Errorf("the result is %+v, want a warning", result)
		}
		if _, err := all[2].Reload(withSecond(10)); err == nil {
			t.Error("a new address was accepted without a leader")
		}
		all[2].WriteConfig(daemontest.File(200)) // the operator takes the edit back
		heal()
		w.AwaitOwner(daemontest.VIP, all[2])
	})
}

func TestReloadNamesSettingsThatNeedARestart(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		m := w.Start(daemontest.File(100))[0]
		if result := mustReload(t, m, "raft {\n dscp 0\n}\n"+daemontest.File(100)); !mentions(result.Warnings, "dscp") {
			t.Errorf("the result is %+v", result)
		}
	})
}

func TestReloadSplitsInstancesIntoGroupsAndJoinsThemAgain(t *testing.T) {
	file := func(ownership string, web, db int) string {
		other := strings.NewReplacer("WEB", "DB", "51", "52", daemontest.VIP.String(), second.String()).Replace(daemontest.File(db))
		return "raft {\n ownership " + ownership + "\n}\n" + daemontest.File(web) + other
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(file("together", 200, 100), file("together", 100, 150))
		w.AwaitOwner(second, all[0])
		mustReload(t, all[0], file("separate", 200, 100))
		mustReload(t, all[1], file("separate", 100, 150))
		w.AwaitOwner(second, all[1])
		w.AwaitOwner(daemontest.VIP, all[0])
		mustReload(t, all[1], file("together", 100, 150))
		mustReload(t, all[0], file("together", 200, 100))
		w.AwaitOwner(second, all[0])
		w.AwaitHealthy(all...)
		if groups := all[1].Node().Groups(); len(groups) != 1 {
			t.Errorf("the groups %q still run", groups)
		}
	})
}
