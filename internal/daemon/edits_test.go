package daemon_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// onlySecond is File with another address.
func onlySecond(priority int) string {
	return strings.Replace(daemontest.File(priority), daemontest.VIP.String(), second.String(), 1)
}

func restartWith(m *daemontest.Machine, file string) {
	m.WriteConfig(file)
	m.Stop()
	m.Start()
	time.Sleep(10 * time.Second)
}

func wantEditNotInForce(t *testing.T, m *daemontest.Machine, why string) {
	t.Helper()
	st := m.Status()
	for _, p := range st.Problems {
		if p.Code == "config-not-in-force" && strings.Contains(p.Text, why) && strings.Contains(p.Fix.String(), "raftvip reload") && st.Health.State != api.Healthy {
			return
		}
	}
	t.Errorf("%v does not report an edit that waits with %q: %q", m, why, st.Warnings)
}

func TestEditAndItsRevertTakeEffectAtAStart(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		restartBoth := func(file func(int) string) {
			for i, m := range all {
				m.Stop()
				m.WriteConfig(file(150 - 50*i))
			}
			all[0].Start()
			all[1].Start()
		}
		restartBoth(onlySecond)
		w.AwaitOwner(second, all[0])
		w.AwaitOwner(daemontest.VIP, nil)
		w.AwaitHealthy(all...)
		restartBoth(func(priority int) string { return daemontest.File(priority) })
		w.AwaitOwner(daemontest.VIP, all[0])
		w.AwaitOwner(second, nil)
		w.AwaitHealthy(all...)
	})
}

func TestRemovalAtTheStartOfAStandbyWaitsForTheOwnersFile(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		restartWith(all[1], onlySecond(100))
		wantRemovalPending(t, all[0], "make the same change on n1")
		if w.Owner(daemontest.VIP) != all[0] {
			t.Fatal("the address went while the owner's file had it")
		}
		restartWith(all[0], onlySecond(150))
		w.AwaitOwner(second, all[0])
		w.AwaitHealthy(all...)
	})
}

func TestRollingRestartAfterBothFilesWereEditedStaysHealthy(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		all[0].WriteConfig(onlySecond(150))
		restartWith(all[1], onlySecond(100))
		w.AwaitOwner(second, all[0])
		for _, m := range all {
			if health := m.Status().Health; health.State != api.Healthy {
				t.Errorf("no file has the old address, but %v says %+v", m, health)
			}
		}
	})
}

func TestAddressOfTheOwnersUnreadFileIsMissedOnlyUntilItIsServed(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		all[0].WriteConfig(onlySecond(150))
		mistyped := strings.Replace(onlySecond(100), second.String(), second.Next().String(), 1)
		restartWith(all[1], mistyped)
		if health := all[0].Status().Health; health.State != api.Degraded {
			t.Errorf("no node serves %v, but the owner says %+v", second, health)
		}
		restartWith(all[1], onlySecond(100))
		w.AwaitOwner(second, all[0])
		if health := all[0].Status().Health; health.State != api.Healthy {
			t.Errorf("the owner serves %v, but says %+v", second, health)
		}
	})
}

func TestEditWithoutThePeerTakesEffectWhenItReturns(t *testing.T) {
	testutil.Long(t)
	for name, edit := range map[string]func(*testing.T, *daemontest.Machine){
		"reload": func(t *testing.T, m *daemontest.Machine) {
			if _, err := m.Reload(withSecond(100)); err == nil {
				t.Fatal("a stand-in has changed the cluster")
			}
		},
		"two restarts": func(_ *testing.T, m *daemontest.Machine) {
			restartWith(m, withSecond(100))
			restartWith(m, withSecond(100))
		},
		"a broken file that is fixed": func(_ *testing.T, m *daemontest.Machine) {
			restartWith(m, "vrrp_instance {")
			m.WriteConfig(withSecond(100))
		},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := w.Start(daemontest.File(150), daemontest.File(100))
				w.AwaitHealthy(all...)
				powerOn := all[0].PowerOff()
				w.AwaitOwner(daemontest.VIP, all[1])
				edit(t, all[1])
				time.Sleep(5 * time.Second)
				wantEditNotInForce(t, all[1], "as soon as")
				powerOn()
				w.AwaitOwner(second, all[0])
				w.AwaitHealthy(all...)
			})
		})
	}
}

func TestStartWithAnOldFileUndoesNothing(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		mustReload(t, all[0], onlySecond(150))
		restartWith(all[1], "# rewritten\n"+daemontest.File(200))
		if hasProblem(all[1], "config-not-in-force") || !hasProblem(all[1], "address-only-in-file") {
			t.Errorf("an owner with an old file has the problems %q", all[1].Status().Warnings)
		}
		restartWith(all[1], daemontest.File(200, "virtual_ipaddress_excluded {", "192.0.2.102/24", "}"))
		wantEditNotInForce(t, all[1], "would undo")
		if w.Owner(second) == nil || w.Owner(daemontest.VIP) != nil {
			t.Error("the old file has changed the addresses")
		}
	})
}

// Release 0.4.0 stored an edited file at its start, and did not propose it.
func TestUpgradeOnlyReportsAnEditThatWasIgnoredBefore(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		m := w.Start(daemontest.File(150), daemontest.File(100))[0]
		path := filepath.Join(m.Dir, "config.json")
		stored, err := os.ReadFile(path)
		testutil.Must(t, err)
		stored = bytes.Replace(stored, []byte(`"checksum"`), []byte(`"unknown"`), 1) // that release wrote none
		testutil.Must(t, os.WriteFile(path, bytes.ReplaceAll(stored, []byte(daemontest.VIP.String()), []byte(second.String())), 0o600))
		restartWith(m, onlySecond(150))
		wantEditNotInForce(t, m, "the cluster lacks")
		if w.Owner(daemontest.VIP) == nil {
			t.Error("the upgrade has removed the address")
		}
	})
}
