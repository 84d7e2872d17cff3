package migrate

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

var restoreSteps = []string{"disable --now raftvip", "daemon-reload", "restart keepalived", "enable keepalived"}

func TestUndoTurnsVRRPOnAndLeavesBeforeItStartsKeepalived(t *testing.T) {
	onBackup(t, "pair", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joining))
		testutil.Must(t, h.undo(Options{}))
		h.wantSteps(slices.Concat([]string{"stage beside", "leave"}, restoreSteps)...)
		h.wantKeepalived()
		h.wantFiles(keptData)
		wantText(t, h.out.String(), "there still runs raftvip", "raftvip's data is in "+h.Path(keptData))

		wantError(t, h.undo(Options{}), "there is no migration to undo")
	})
}

func TestUndoOnTheLastNodeLetsKeepalivedPreempt(t *testing.T) {
	for _, c := range []struct {
		name, file             string
		preempts, asks, warned bool
	}{
		{"preempted", instance, true, true, false},
		{"not preempted", instance, false, true, true},
		{"nopreempt", strings.Replace(instance, "lo\n", "lo\nnopreempt\n", 1), true, false, true},
	} {
		onBackup(t, c.name, c.file, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{}))
			h.serves, h.peerPreempts = true, c.preempts
			testutil.Must(t, h.undo(Options{}))
			if asks, warned := h.steps[0] == "stage hand-back", strings.Contains(h.talk.String(), "VRRP failover"); asks != c.asks || warned != c.warned {
				t.Errorf("steps %q, and it said:\n%s", h.steps, &h.talk)
			}
			h.wantKeepalived()
		})
	}
}

func TestUndoKeepsRaftvipUnlessTheHandOverSucceeds(t *testing.T) {
	for name, c := range map[string]struct {
		failAt string
		spoil  func(*api.Status)
	}{
		"stage":                 {failAt: "stage beside"},
		"leave":                 {failAt: "leave"},
		"peer in fault":         {spoil: func(st *api.Status) { st.Nodes[1].Eligible = false }},
		"peer without VRRP":     {spoil: func(st *api.Status) { st.Nodes[1].Drift = []string{"vrrp differs"} }},
		"address from vip add":  {spoil: func(st *api.Status) { st.Groups[0].Addresses[0].Prefix = netip.MustParsePrefix("192.0.2.99/24") }},
		"daemon is not started": {spoil: func(st *api.Status) { st.Phase = "starting" }},
	} {
		onBackup(t, name, instance, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(joining))
			h.failAt, h.spoil = c.failAt, c.spoil
			wantError(t, h.undo(Options{}), "cannot hand over", "--undo --force")
			h.wantRaftvip()
			h.wantFiles(configfile.MigratedPath, dropInFile, identity)

			testutil.Must(t, h.undo(Options{Force: true}))
			h.wantSteps(restoreSteps...)
		})
	}
}

// The peer may own the addresses without VRRP, so keepalived would be a second owner.
func TestUndoRefusesWhileTheDaemonOfAMemberIsStopped(t *testing.T) {
	for name, prepare := range map[string]func(*fakeHost){
		"stopped":         func(h *fakeHost) { h.own.active = false },
		"disabled":        func(h *fakeHost) { h.own = fakeUnit{} },
		"drop-in deleted": func(h *fakeHost) { h.own.active = false; testutil.Must(h.t, os.Remove(h.Path(dropInFile))) },
	} {
		onBackup(t, name, instance, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(joining))
			prepare(h)
			wantError(t, h.undo(Options{}), "cannot hand over")
			h.wantSteps()
		})
	}
}

func TestUndoCanBeRepeatedAfterAFailedStep(t *testing.T) {
	for kind, file := range map[string]string{"plain ": instance, "virtual_server ": instance + virtualServer} {
		for _, step := range restoreSteps {
			onBackup(t, kind+step, file, func(t *testing.T, h *fakeHost) {
				testutil.Must(t, h.run(joining))
				h.failAt = step
				wantError(t, h.undo(Options{}), errInjected.Error(), `"raftvip migrate --undo --force" on this machine`)
				testutil.Must(t, h.undo(Options{}))
				h.wantKeepalived()
				h.wantFiles(keptData)
			})
		}
	}
}

func TestUndoDoesNotRestartAKeepalivedThatWasNeverStopped(t *testing.T) {
	onBackup(t, "master", instance+virtualServer, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		wantError(t, h.run(joining), "still on this machine")
		testutil.Must(t, h.undo(Options{}))
		h.wantSteps("disable --now raftvip", "daemon-reload", "start keepalived", "enable keepalived")
		h.wantFiles(keptData)
		wantText(t, h.out.String(), "raftvip node remove")
	})
}

func TestUndoLeavesADisabledUnitDisabled(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		h.old.enabled = false
		testutil.Must(t, h.run(Options{}))
		testutil.Must(t, h.undo(Options{}))
		if h.old != (fakeUnit{active: true}) {
			t.Errorf("keepalived is %+v", h.old)
		}
	})
}

func TestUndoKeepsAUnitFileThatReplacedTheAlias(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{KeepName: true}))
		testutil.Must(t, os.Remove(h.Path(aliasFile)))
		h.write(aliasFile, "[Unit]\n")
		testutil.Must(t, h.undo(Options{}))
		h.wantFiles(aliasFile, keptData)
	})
}

func TestUndoWithABrokenFileNeedsForce(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		h.write(oldFile, "vrrp_instance V {\npriority 300\n}\n")
		wantError(t, h.undo(Options{}), "priority 300")
		h.wantSteps()
		testutil.Must(t, h.undo(Options{Force: true}))
		h.wantKeepalived()
		h.wantFiles(keptData)
	})
}

func TestDryRunOfUndoChangesNothing(t *testing.T) {
	onBackup(t, "pair", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joining))
		testutil.Must(t, h.undo(Options{DryRun: true}))
		wantText(t, h.out.String(), "keepalived.service will run", "nothing was changed")
		h.wantSteps()
		h.wantFiles(configfile.MigratedPath, dropInFile, identity)
	})
}

func TestUndoStartsTheServicesThatStoppedWithKeepalived(t *testing.T) {
	onBackup(t, "pair", instance, func(t *testing.T, h *fakeHost) {
		h.properties["RequiredBy"], h.properties["ConsistsOf"], h.properties["BindsTo"] = "needs.service", "needs.service", "proxy.service"
		forced := joining
		forced.Force = true
		testutil.Must(t, h.run(forced))
		testutil.Must(t, h.undo(Options{}))
		h.wantSteps(slices.Concat([]string{"stage beside", "leave"}, restoreSteps, []string{"start needs"})...)
	})
}
