package migrate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

// joining are the options on the second machine, and swapSteps replace keepalived on either.
var (
	joining   = Options{Peer: "there", Token: "TOKEN"}
	swapSteps = []string{"stop raftvip", "disable --now keepalived", "daemon-reload", "enable --now raftvip"}
)

func inFault(st *api.Status) { st.Nodes[0].Eligible, st.Nodes[0].Why = false, "is in fault" }

func TestFirstMachineEnrolsBeforeItStopsKeepalived(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		h.write(configfile.DefaultConfigPath, "raft {\n}\n")
		testutil.Must(t, h.run(Options{}))
		h.wantSteps(slices.Concat([]string{"enrol"}, swapSteps, []string{"token"})...)
		h.wantRaftvip()
		h.wantFiles(configfile.DefaultConfigPath, configfile.MigratedPath, dropInFile, identity)
		wantText(t, h.read(configfile.MigratedPath), "include "+h.Path(configfile.DefaultConfigPath)+"\n", "includem "+h.Path(oldFile)+"\n")
		wantText(t, h.out.String(), "echo TOKEN+", " | raftvip migrate 192.0.2.2:7355 --token-file -\n")
		if _, err := h.systemctl(t.Context(), "start", oldUnit); err == nil || h.read(oldFile) != instance {
			t.Error("keepalived can still be started, or its file has changed")
		}

		testutil.Must(t, h.run(Options{}))
		h.wantSteps("token")
	})
}

func TestSecondMachineStopsKeepalivedOnlyAfterTheAddressHasLeft(t *testing.T) {
	onBackup(t, "the peer preempts", instance, func(t *testing.T, h *fakeHost) {
		h.serves = true
		testutil.Must(t, h.run(joining))
		h.wantSteps(slices.Concat([]string{"enrol TOKEN"}, swapSteps, []string{"stage done"})...)
		h.wantRaftvip()
		wantText(t, h.out.String(), "The migration is complete")
	})
	onBackup(t, "the peer does not preempt", instance, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		wantError(t, h.run(joining), "192.0.2.10 is still on this machine", "--force", "--undo")
		wantText(t, h.talk.String(), "still waiting: 192.0.2.10 is still on this machine")
		h.wantSteps("enrol TOKEN")
		h.wantKeepalived()

		testutil.Must(t, h.run(Options{Peer: "there", Force: true}))
		h.wantRaftvip()
	})
}

func TestKeepVRRPInvitesAThirdMachine(t *testing.T) {
	onBackup(t, "second", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{Peer: "there", Token: "TOKEN", KeepVRRP: true}))
		h.wantSteps(slices.Concat([]string{"enrol TOKEN"}, swapSteps, []string{"token"})...)
	})
}

func TestPrintedTokenIsRefusedWhereTheFileDiffers(t *testing.T) {
	var token string
	onBackup(t, "first", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		_, line, _ := strings.Cut(h.out.String(), "echo ")
		token = strings.Fields(line)[0]
	})
	onBackup(t, "other address", strings.Replace(instance, ".10/", ".11/", 1), func(t *testing.T, h *fakeHost) {
		wantError(t, h.run(Options{Peer: "there", Token: token}), "the files here and on there differ")
		h.wantSteps()
		h.wantFiles()
	})
	onBackup(t, "other priority", strings.Replace(instance, "lo\n", "lo\npriority 150\n", 1), func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{Peer: "there", Token: token}))
		wantText(t, h.steps[0]+"\n", "enrol TOKEN\n")
	})
}

func TestDryRunPrintsThePlanAndChangesNothing(t *testing.T) {
	for _, c := range []struct {
		file string
		o    Options
		plan string
	}{
		{instance, Options{}, "stop and disable keepalived.service, and keep it from starting"},
		{instance, Options{KeepName: true}, "give its name to raftvip"},
		{instance, joining, "join there, which takes over the addresses"},
		{instance + virtualServer, Options{}, "restart keepalived.service with --check"},
	} {
		onBackup(t, c.plan, c.file, func(t *testing.T, h *fakeHost) {
			c.o.DryRun = true
			testutil.Must(t, h.run(c.o))
			wantText(t, h.out.String(), c.plan, "nothing was changed")
			h.wantSteps()
			h.wantFiles()
		})
	}
}

func TestRefusalComesBeforeAnyChange(t *testing.T) {
	for want, prepare := range map[string]func(*fakeHost){
		"this machine serves 192.0.2.10":       func(h *fakeHost) { h.serves = true },
		"no keepalived":                        func(h *fakeHost) { h.old.active = false },
		"(process 76) does not run as root":    func(h *fakeHost) { h.unprivileged, h.old.active = h.Keepalived(), false },
		"is not the main process":              func(h *fakeHost) { h.properties["MainPID"] = "0" },
		"keepalived.conf:2: priority 300":      func(h *fakeHost) { h.write(oldFile, "vrrp_instance V {\npriority 300\n}\n") },
		"conf:1: the lines end in CR alone":    func(h *fakeHost) { h.write(oldFile, strings.ReplaceAll("# lb1\n"+instance, "\n", "\r")) },
		"has no vrrp_instance":                 func(h *fakeHost) { h.write(oldFile, virtualServer) },
		"raftvip.conf:2: guard none":           func(h *fakeHost) { h.write(configfile.DefaultConfigPath, "raft {\nguard none\n}\n") },
		"already belongs to a raftvip cluster": func(h *fakeHost) { h.write(identity, "{}") },
		"is missing or damaged":                func(h *fakeHost) { h.write(configfile.MigratedPath, instance) },
		"must go on running the virtual":       func(h *fakeHost) { h.write(oldFile, instance+virtualServer) },
		"keepalived.service exists":            func(h *fakeHost) { h.write(aliasFile, "[Unit]\n") },
		"its drop-ins would apply":             func(h *fakeHost) { h.properties["DropInPaths"] = dropInFile },
	} {
		onBackup(t, want, instance, func(t *testing.T, h *fakeHost) {
			prepare(h)
			before := h.read(configfile.MigratedPath)
			wantError(t, h.run(Options{KeepName: true}), want)
			h.wantSteps()
			if after := h.read(configfile.MigratedPath); after != before {
				t.Errorf("migrate has written:\n%s", after)
			}
		})
	}
}

func TestOwnFileWithInstancesIsNotIncluded(t *testing.T) {
	onBackup(t, "copy", instance, func(t *testing.T, h *fakeHost) {
		h.write(configfile.DefaultConfigPath, instance)
		testutil.Must(t, h.run(Options{}))
		wantText(t, h.talk.String(), "will not be read any more")
		if text := h.read(configfile.MigratedPath); strings.Contains(text, configfile.DefaultConfigPath) {
			t.Errorf("got:\n%s", text)
		}
	})
}

func TestVirtualServersStayWithKeepalived(t *testing.T) {
	onBackup(t, "backup", instance+virtualServer, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		h.wantSteps("enrol", "stop raftvip", "stop keepalived", "daemon-reload", "start keepalived", "enable --now raftvip", "token")
		if h.old != (fakeUnit{true, true}) || !h.checkOnly {
			t.Errorf("keepalived is %+v, --check: %v", h.old, h.checkOnly)
		}
	})
}

func TestKeepNameLinksTheOldUnitToRaftvip(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{KeepName: true}))
		target, err := os.Readlink(h.Path(aliasFile))
		testutil.Must(t, err)
		wantText(t, target, "/"+ownUnit)
		wantText(t, h.out.String(), "--token-file - --keep-name\n")

		testutil.Must(t, h.undo(Options{}))
		h.wantKeepalived()
		h.wantFiles(keptData)
	})
}

func TestFailedEnrolmentLeavesNothingBehind(t *testing.T) {
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		h.failAt = "enrol"
		wantError(t, h.run(Options{}), errInjected.Error())
		h.wantSteps("enrol")
		h.wantFiles()
	})
}

func TestFirstMachineRollsBackAfterAFailedStep(t *testing.T) {
	for file, steps := range map[string][]string{
		instance:                 swapSteps,
		instance + virtualServer: {"stop keepalived", "daemon-reload", "start keepalived", "enable --now raftvip"},
	} {
		for _, step := range steps {
			onBackup(t, step, file, func(t *testing.T, h *fakeHost) {
				h.failAt = step
				wantError(t, h.run(Options{}), errInjected.Error())
				h.wantKeepalived()
				h.wantFiles(keptData)
			})
		}
	}
}

func TestFirstMachineRollsBackUnlessRaftvipCanTakeOver(t *testing.T) {
	for want, spoil := range map[string]func(*api.Status){
		"here is in fault":          inFault,
		"waiting for its disk":      func(st *api.Status) { st.Phase = "waiting for its disk" },
		"have not agreed":           func(st *api.Status) { st.Cluster.Leader = "" },
		"has not caught up":         func(st *api.Status) { st.Nodes[0].Role = "nonvoter" },
		"the file differs":          func(st *api.Status) { st.Config.Drift = []string{"the file differs"} },
		"hears no VRRP master of V": func(st *api.Status) { st.VRRP[0].Master = nil },
		"another password": func(st *api.Status) {
			st.VRRP[0].Problems = []api.VRRPProblem{{Text: "has another password", Dropped: true}}
		},
	} {
		onBackup(t, want, instance, func(t *testing.T, h *fakeHost) {
			h.spoil = spoil
			wantError(t, h.run(Options{}), want)
			h.wantKeepalived()
			h.wantFiles(keptData)
		})
	}
}

func TestResumedRunRollsBackIfItStoppedKeepalivedItself(t *testing.T) {
	onBackup(t, "interrupted after enrolment", instance, func(t *testing.T, h *fakeHost) {
		m := h.migration(Options{})
		testutil.Must(t, m.survey(t.Context()))
		testutil.Must(t, m.enrol(t.Context()))
		h.spoil = inFault
		wantError(t, h.run(Options{}), "is in fault")
		h.wantKeepalived()
		h.wantFiles(keptData)
	})
	// The cluster may have turned VRRP off since, so keepalived would be a second owner.
	onBackup(t, "migrated earlier", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		h.spoil, h.own.active = inFault, false
		wantError(t, h.run(Options{}), "is in fault", "raftvip migrate --undo")
		h.wantRaftvip()
	})
}

func TestSecondMachineContinuesAfterAFailedStep(t *testing.T) {
	for _, step := range append([]string{"enrol TOKEN"}, swapSteps...) {
		onBackup(t, step, instance, func(t *testing.T, h *fakeHost) {
			h.serves, h.failAt = true, step
			wantError(t, h.run(joining), errInjected.Error())
			if !h.vrrp {
				t.Error("VRRP is off although this node is not ready")
			}
			testutil.Must(t, h.run(joining))
			h.wantRaftvip()
			h.wantFiles(configfile.MigratedPath, dropInFile, identity)
			wantText(t, h.out.String(), "The migration is complete")
		})
	}
}

func TestInstallationThatMigrateWouldDamageIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		alter          func(*keepalived.Process)
		property, says string
		force          bool
	}{
		"container":          {alter: func(p *keepalived.Process) { p.Root = "/proc/77/root" }, says: "runs in a container", force: true},
		"two default files":  {alter: func(p *keepalived.Process) { p.OtherFiles = []string{"/other"} }, says: "or /other", force: true},
		"a master with -V":   {alter: func(p *keepalived.Process) { p.KeepsAddresses = true }, says: "runs with -V", force: true},
		"required by a unit": {property: "RequiredBy", says: "tied to haproxy.service"},
		"a unit is bound":    {property: "BoundBy", says: "tied to haproxy.service"},
		"a unit is its part": {property: "ConsistsOf", says: "tied to haproxy.service"},
		"bound to a unit":    {property: "BindsTo", says: "tied to haproxy.service"},
		"part of a unit":     {property: "PartOf", says: "tied to haproxy.service"},
	} {
		onBackup(t, name, instance, func(t *testing.T, h *fakeHost) {
			h.alter, h.serves = c.alter, c.force
			h.properties["Requires"], h.properties[c.property] = "system.slice sysinit.target", "haproxy.service"
			wantError(t, h.run(Options{Force: c.force}), c.says)
			h.wantSteps()
			if c.property != "" {
				testutil.Must(t, h.run(Options{DryRun: true}))
				wantText(t, h.talk.String(), "warning: ", "haproxy.service")
				testutil.Must(t, h.run(Options{Force: true}))
			}
		})
	}
}

func TestKeepNameAcceptsADropInThatOnlyOrdersTheUnit(t *testing.T) {
	const path, orders = unitDir + "/" + oldUnit + ".d/override.conf", "# a=b\n[Unit]\nWants=network-online.target\nAfter = network-online.target\n"
	onBackup(t, "backup", instance, func(t *testing.T, h *fakeHost) {
		h.properties["DropInPaths"] = path
		h.write(path, orders+"[Service]\nExecStart=\n")
		wantError(t, h.run(Options{KeepName: true}), path)
		h.write(path, orders)
		testutil.Must(t, h.run(Options{KeepName: true}))
	})
}

func TestKeepalivedReturnsIfThisNodeNeverEntersTheCluster(t *testing.T) {
	var next Options
	onBackup(t, "first", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		next = h.invited()
	})
	onBackup(t, "second", instance, func(t *testing.T, h *fakeHost) {
		h.spoil = func(st *api.Status) { st.Nodes[0].Role, st.Cluster.Leader = "nonvoter", "" }
		wantError(t, h.run(next), "raftvip node remove")
		wantText(t, h.talk.String(), "going back to keepalived.service, because this node has not entered the cluster")
		h.wantKeepalived()
	})
}

func TestCompleteMigrationOffersToTrackTheCheckedService(t *testing.T) {
	pgrep := filepath.Join(t.TempDir(), "pgrep")
	testutil.Must(t, os.Symlink("/bin/true", pgrep))
	file := "vrrp_script alive {\nscript \"" + pgrep + " -x haproxy\"\n}\n" + strings.Replace(instance, "lo\n", "lo\ntrack_script { alive }\n", 1)
	onBackup(t, "pgrep", file, func(t *testing.T, h *fakeHost) {
		h.haproxy.active = true
		testutil.Must(t, h.run(joining))
		wantText(t, h.out.String(), "downloads finish; if you want that, run: raftvip service track haproxy")
	})
}

func TestUndoSkipsTheHandOverOnlyOnANodeThatStillJoins(t *testing.T) {
	joins := func(st *api.Status) {
		st.Phase, st.Cluster.ID, st.Config.Migrating, st.Nodes = "looking for the cluster", "c", true, nil
	}
	for name, tt := range map[string]struct {
		change   func(*api.Status)
		goesBack bool
	}{
		"it still joins":            {func(*api.Status) {}, true},
		"it waits to start":         {func(st *api.Status) { *st = api.Status{Phase: "the data directory belongs to no cluster yet"} }, false},
		"it was removed":            {func(st *api.Status) { st.Removal = "removed" }, false},
		"the migration is complete": {func(st *api.Status) { st.Config.Migrating = false }, false},
	} {
		onBackup(t, name, instance, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{}))
			h.spoil = func(st *api.Status) { joins(st); tt.change(st) }
			if err := h.undo(Options{}); (err == nil) != tt.goesBack {
				t.Errorf("the undo gives %v", err)
			}
		})
	}
}
