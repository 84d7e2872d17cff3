package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestUndoRefusesAMoveThatCanPromote(t *testing.T) {
	runningHook := func(st *api.Status) { st.Hooks = []api.Hook{{Name: "V", Hook: "notify_master", Running: true}} }
	for why, c := range map[string]struct {
		file  string
		spoil func(*api.Status)
	}{
		"use_vmac":                      {file: instanceWith("use_vmac\n" + promotes)},
		"static_ipaddress":              {file: instanceWith(promotes) + "static_ipaddress {\n192.0.2.30/24 dev lo\n}\n"},
		"notify_master of V still runs": {file: instanceWith(promotes), spoil: runningHook},
	} {
		for flag, o := range map[string]Options{"--allow-move": {AllowMove: true}, "--force": {Force: true}} {
			onBackupInPlace(t, why+" "+flag, c.file, func(t *testing.T, h *fakeHost) {
				allowed := joiningInPlace
				allowed.AllowMove = true
				testutil.Must(t, h.run(allowed))
				h.spoil = c.spoil
				testutil.Must(t, h.undo(Options{DryRun: true}))
				wantText(t, h.talk.String(), "will move", why, "can be lost", "add --allow-move")

				wantError(t, h.undo(Options{}), why, "can be lost", "nothing was changed", "add --allow-move")
				h.wantSteps()
				h.wantRaftvip()

				testutil.Must(t, h.undo(o))
				wantText(t, h.talk.String(), "will move", "can be lost")
				h.wantKeepalived()
			})
		}
	}
}

func TestUndoMovesWithoutAFlagWhereNoDataIsAtRisk(t *testing.T) {
	onBackupInPlace(t, "no master hook", instanceWith("use_vmac\nnotify_backup /bin/true"), func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joiningInPlace))
		testutil.Must(t, h.undo(Options{}))
		h.wantKeepalived()
	})
	onBackupInPlace(t, "no daemon", instanceWith("use_vmac\n"+promotes), func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		allowed := joiningInPlace
		allowed.AllowMove = true
		wantError(t, h.run(allowed), "still on this machine")
		testutil.Must(t, h.undo(Options{}))
		h.wantKeepalived()
	})
}

func TestUndoKnowsThatAnOldReloadRunsASyncGroupsHook(t *testing.T) {
	const old, fifo = "Keepalived v2.1.5 (07/13,2020)", "global_defs {\nnotify_fifo /run/f\nnotify_fifo_script /bin/true\n}\n"
	for name, c := range map[string]struct {
		version, hook, globals string
		serves                 bool
		refusal                string
	}{
		"notify":             {version: old, hook: "notify", refusal: "keepalived 2.1 runs notify of the sync group G at a reload"},
		"notify_backup":      {version: "Keepalived v1.3.5 (03/19,2017)", hook: "notify_backup", refusal: "keepalived 1.3 runs notify_backup"},
		"notify_fault":       {version: old, hook: "notify_fault", refusal: "runs notify_fault"},
		"a FIFO's script":    {version: old, hook: "notify_stop", globals: fifo, refusal: "runs notify_fifo_script"},
		"an unknown release": {version: "a wrapper", hook: "notify", refusal: "/sbin/keepalived --version names no release"},
		"notify_master":      {version: old, hook: "notify_master"},
		"the master":         {version: old, hook: "notify", serves: true},
		"2.2":                {version: "Keepalived v2.2.0 (01/09,2021)", hook: "notify"},
		"2.10":               {version: "Keepalived v2.10.1", hook: "notify"},
	} {
		file := c.globals + "vrrp_sync_group G {\ngroup {\nV\n}\n" + c.hook + " /bin/true\n}\n" + instance
		onBackupInPlace(t, name, file, func(t *testing.T, h *fakeHost) {
			h.version, h.serves = c.version, c.serves
			testutil.Must(t, h.run(joiningInPlace))
			if c.refusal != "" {
				wantError(t, h.undo(Options{}), c.refusal, "nothing was changed", "add --allow-move")
				h.wantSteps()
			}
			testutil.Must(t, h.undo(Options{AllowMove: c.refusal != ""}))
			if inPlace := strings.Contains(h.out.String(), "no hook runs"); inPlace != (c.refusal == "") {
				t.Errorf("--undo promises that no hook runs: %v, want %v", inPlace, !inPlace)
			}
			h.wantKeepalived()
		})
	}
}

func TestUndoFindsOutThatKeepalivedMayNotCreateItsFIFO(t *testing.T) {
	onBackupInPlace(t, "SELinux", instanceWith(promotes), func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joiningInPlace))
		h.mayNotCreateFIFO = true
		began := time.Now()
		wantError(t, h.undo(Options{}), "has not created the FIFO", "SELinux", "add --allow-move")
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("the refusal took %v, want at most 8s", took)
		}
		h.wantRaftvip()
		h.wantFiles(configfile.MigratedPath, dropInFile, identity)

		testutil.Must(t, h.undo(Options{AllowMove: true}))
		wantText(t, h.talk.String(), "will move", "has not created the FIFO")
		h.wantKeepalived()
	})
}
