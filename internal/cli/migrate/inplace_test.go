package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

const promotes = "notify_master /bin/true"

var (
	joiningInPlace = Options{Peer: "there", Token: "TOKEN++" + inPlaceMark}
	stepsToTheKill = []string{"stop raftvip", "start raftvip", "tiebreak", "daemon-reload", "undrain", "transfer", "kill"}
	stepsAfterKill = []string{"enable --now raftvip", "disable --now keepalived", "daemon-reload"}
	stepsOfReturn  = []string{
		"stage beside", "daemon-reload", "daemon-reload", "restart raftvip-undo", "cover", "stage expect", "start keepalived",
		"uncover", "try-reload-or-restart keepalived", "stop raftvip-undo", "stage left", "leave --force",
	}
)

// onBackupInPlace is onBackup on a machine that moves only if its file needs that.
func onBackupInPlace(t *testing.T, name, file string, test func(*testing.T, *fakeHost)) {
	onBackup(t, name, file, func(t *testing.T, h *fakeHost) {
		h.inPlace = true
		test(t, h)
	})
}

// onMaster runs a test on a VRRP master that can be replaced in place.
func onMaster(t *testing.T, name, file string, test func(*testing.T, *fakeHost)) {
	onBackupInPlace(t, name, file, func(t *testing.T, h *fakeHost) {
		h.serves = true
		test(t, h)
		if !h.serves {
			t.Errorf("the address has left the master after %q", h.steps)
		}
	})
}

func TestMasterGetsTheLeaseBeforeKeepalivedIsKilled(t *testing.T) {
	for name, file := range map[string]string{"an address": instanceWith(promotes), "no address": "vrrp_instance V {\ninterface lo\nvirtual_router_id 7\n" + promotes + "\n}\n"} {
		onMaster(t, name, file, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(joiningInPlace))
			h.wantSteps(slices.Concat([]string{"enrol TOKEN"}, stepsToTheKill, stepsAfterKill, []string{"stage done"})...)
			h.wantRaftvip()
			h.wantFiles(configfile.MigratedPath, dropInFile, identity)
			wantText(t, h.out.String(), "no address moves, and no hook runs", "run: raftvip drill")
			if want := (&keepalived.Legacy{PIDs: []int{76, 77}, Masters: []string{"V"}}); !reflect.DeepEqual(h.legacy, want) {
				t.Errorf("the daemon has inherited %+v, want %+v", h.legacy, want)
			}
		})
	}
}

func TestFailedStepBeforeTheKillLeavesKeepalivedUndisturbed(t *testing.T) {
	for _, step := range []string{"stop raftvip", "start raftvip", "tiebreak", "daemon-reload", "kill"} {
		onMaster(t, step, instance, func(t *testing.T, h *fakeHost) {
			h.failAt = step
			wantError(t, h.run(joiningInPlace), errInjected.Error())
			h.wantKeepalived()
			h.wantFiles(keptData)
			if slices.Contains(h.steps, "restart keepalived") {
				t.Errorf("the steps %q restart keepalived", h.steps)
			}
		})
	}
}

func TestRepetitionFinishesAfterAnInterruptionOrAFailure(t *testing.T) {
	for _, step := range slices.Concat(stepsToTheKill, stepsAfterKill) {
		onMaster(t, "Ctrl-C at "+step, instance, func(t *testing.T, h *fakeHost) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			h.onStep = map[string]func(){step: interrupt}
			if err := h.migration(joiningInPlace).Run(ctx); !errors.Is(err, errInterrupted) {
				t.Errorf("Run returned %v after the steps %q, want an interruption", err, h.steps)
			}
			testutil.Must(t, h.run(joiningInPlace))
			h.wantRaftvip()
			h.wantFiles(configfile.MigratedPath, dropInFile, identity)
		})
	}
	for _, step := range stepsAfterKill[:2] {
		onMaster(t, step+" fails", instance, func(t *testing.T, h *fakeHost) {
			h.failAt = step
			wantError(t, h.run(joiningInPlace), errInjected.Error(), "repeat this command")
			testutil.Must(t, h.run(joiningInPlace))
			h.wantRaftvip()
			h.wantFiles(configfile.MigratedPath, dropInFile, identity)
		})
	}
}

func TestKeepalivedThatHasChangedItsStateIsNotKilled(t *testing.T) {
	onBackup(t, "it resigns", instance, func(t *testing.T, h *fakeHost) {
		h.inPlace, h.serves = true, true
		h.onStep = map[string]func(){"transfer": func() { h.serves = false }}
		wantError(t, h.run(joiningInPlace), "has changed its state")
		h.wantKeepalived()
	})
}

func TestMoveWithAPromotionNeedsItsOwnFlag(t *testing.T) {
	const fifo = "global_defs {\nnotify_fifo /run/f\nnotify_fifo_script /bin/true\n}\n"
	for why, c := range map[string]struct {
		file, token string
		risky       bool
	}{
		"use_vmac":       {file: instanceWith("use_vmac\n" + promotes), risky: true},
		"no_accept":      {file: fifo + instanceWith("no_accept"), risky: true},
		"virtual_server": {file: instanceWith("notify /bin/true") + virtualServer, risky: true},
		"the token":      {file: instanceWith(promotes), token: "TOKEN", risky: true},
		"vrrp line":      {file: instanceWith("vrrp only\nnotify_backup /bin/true")},
	} {
		onBackup(t, why, c.file, func(t *testing.T, h *fakeHost) {
			h.inPlace = true
			o := joiningInPlace
			if c.token != "" {
				o.Token = c.token
			}
			o.DryRun = true
			testutil.Must(t, h.run(o))
			wantText(t, h.talk.String(), "the addresses move", why)
			o.DryRun, o.Force = false, true
			if c.risky {
				wantError(t, h.run(o), why, "writes that clients make meanwhile can be lost", "--allow-move", "nothing was changed")
				h.wantSteps()
				h.wantFiles()
				o.AllowMove = true
			}
			testutil.Must(t, h.run(o))
			if slices.Contains(h.steps, "kill") {
				t.Errorf("the steps %q kill keepalived, want a stop", h.steps)
			}
		})
	}
	onBackup(t, "it accepts nothing else", instanceWith("use_vmac\n"+promotes), func(t *testing.T, h *fakeHost) {
		h.inPlace, h.serves = true, true
		wantError(t, h.run(Options{AllowMove: true}), "this machine serves")
		h.serves = false
		testutil.Must(t, h.run(Options{AllowMove: true}))
		wantText(t, h.out.String(), "--token-file - --allow-move\n")
	})
}

func TestOnlyRunningHooksAreRunAgain(t *testing.T) {
	const text = "vrrp_script c {\nscript /check\n}\nvrrp_instance V {\nnotify_master \"/up now\"\nnotify_backup /down\nnotify /any\n}\n"
	c, diags := config.LoadBytes("f", []byte(text), config.Options{})
	if c == nil {
		t.Fatal(diags)
	}
	for name, tt := range map[string]struct {
		argv    string
		lasting []int
		want    []int // lines
	}{
		"a check":                      {argv: "/bin/sh /check", lasting: []int{9}},
		"a check after an exec":        {argv: "curl"},
		"a hook":                       {argv: "/bin/sh /up now", want: []int{5}},
		"a hook with arguments":        {argv: "/any INSTANCE V MASTER 100", want: []int{7}},
		"a hook after an exec":         {argv: "app", lasting: []int{9}, want: []int{5, 7}},
		"a program with a longer name": {argv: "/anything"},
	} {
		var got []int
		for _, h := range runningHooks(c, []string{"V"}, []Script{{9, strings.Fields(tt.argv)}}, tt.lasting) {
			for _, at := range h.Lines {
				got = append(got, at.Line)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: runningHooks gives the lines %v, want %v", name, got, tt.want)
		}
	}
}

func TestHookThatLooksForKeepalivedIsNamed(t *testing.T) {
	onMaster(t, "pidof", instanceWith(`notify_backup "/bin/sh -c 'pidof keepalived || exit 1'"`), func(t *testing.T, h *fakeHost) {
		o := joiningInPlace
		o.DryRun = true
		testutil.Must(t, h.run(o))
		wantText(t, h.talk.String(), "notify_backup runs", "will not find keepalived", "raftvip drill")
	})
}

func TestUndoGivesKeepalivedItsHooksBeforeTheDaemonLeaves(t *testing.T) {
	file := instanceWith(promotes)
	onMaster(t, "the owner first", file, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joiningInPlace))
		h.onStep = map[string]func(){"uncover": func() {
			if strings.Contains(h.read(oldFile), promotes) {
				t.Error("keepalived has started with its hook")
			}
		}}
		testutil.Must(t, h.undo(Options{}))
		h.wantSteps(slices.Concat(stepsOfReturn, []string{"disable --now raftvip", "daemon-reload", "start keepalived", "enable keepalived"})...)
		h.wantKeepalived()
		h.wantFiles(keptData)
		if got := h.read(oldFile); got != file {
			t.Errorf("keepalived's file is\n%s\nwant it unchanged", got)
		}
	})
}

func TestFailedUndoLeavesNoKeepalivedWithoutHooks(t *testing.T) {
	for _, step := range slices.Compact(slices.Clone(stepsOfReturn[:len(stepsOfReturn)-1])) {
		onMaster(t, step, instanceWith(promotes), func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(joiningInPlace))
			h.failAt = step
			wantError(t, h.undo(Options{}), errInjected.Error())
			if h.hookless || !h.own.active {
				t.Errorf("after %q, keepalived lacks its hooks (%v), or the daemon has stopped", h.steps, h.hookless)
			}
			for path := range h.covered { // as the guard does when the command has ended
				testutil.Must(t, h.Uncover(path))
			}
			testutil.Must(t, h.undo(Options{}))
			h.wantKeepalived()
			h.wantFiles(keptData)
		})
	}
}

func TestUndoDismissesAKeepalivedThatUsurps(t *testing.T) {
	onBackup(t, "the standby", instance, func(t *testing.T, h *fakeHost) {
		h.inPlace, h.usurps = true, true
		testutil.Must(t, h.run(joiningInPlace))
		wantError(t, h.undo(Options{}), "which this node does not serve", "--allow-move")
		h.wantRaftvip()
		h.wantFiles(configfile.MigratedPath, dropInFile, identity)
		testutil.Must(t, h.undo(Options{AllowMove: true}))
		wantText(t, h.talk.String(), "will move")
		h.wantKeepalived()
	})
}

func TestUndoMovesMoreAddressesThanKeepalivedReloadsInTime(t *testing.T) {
	var addresses strings.Builder
	for i := range mostReloaded {
		fmt.Fprintf(&addresses, "198.18.%d.%d\n", i/250, i%250+1)
	}
	onBackup(t, "a large site", instanceWith("virtual_ipaddress_excluded {\n"+addresses.String()+"}"), func(t *testing.T, h *fakeHost) {
		h.inPlace = true
		testutil.Must(t, h.run(joiningInPlace))
		testutil.Must(t, h.undo(Options{DryRun: true}))
		wantText(t, h.talk.String(), "will move", "more than 1000 addresses")
	})
}

func TestUndoKnowsWhoWillPreempt(t *testing.T) {
	owner, better := api.GroupNode{Name: "b", Priority: 100, Owner: true}, api.GroupNode{Name: "a", Priority: 150}
	faulty := better
	faulty.Fault = true
	for name, c := range map[string]struct {
		line  string
		other api.GroupNode
		want  string
	}{
		"after a transfer": {other: better, want: "a has a higher priority than b, and will preempt it"},
		"nopreempt":        {line: "nopreempt", other: better},
		"a fault":          {other: faulty},
		"a tie":            {other: api.GroupNode{Name: "a", Priority: 100}},
	} {
		file, _ := config.LoadBytes("f", []byte(instanceWith(c.line)), config.Options{})
		st := api.Status{Groups: []api.Group{{Addressless: []string{"V"}, Nodes: []api.GroupNode{c.other, owner}}}}
		if got := whyPreempts(file, st); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestUndoSurvivesAnInterruptionWhileItStopsRaftvip(t *testing.T) {
	onBackup(t, "Ctrl-C", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joining))
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		m := h.migration(Options{})
		h.onStep = map[string]func(){"disable --now raftvip": interrupt}
		m.Systemctl = func(ctx context.Context, args ...string) (string, error) {
			out, err := h.systemctl(ctx, args...)
			return out, errors.Join(err, ctx.Err())
		}
		testutil.Must(t, m.Undo(ctx))
		h.wantKeepalived()
	})
	onBackup(t, "a kill", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(joining))
		h.onStep, h.failAt = map[string]func(){"disable --now raftvip": func() { h.own = fakeUnit{} }}, "disable --now raftvip"
		wantError(t, h.undo(Options{}), errInjected.Error())
		testutil.Must(t, h.undo(Options{}))
		h.wantKeepalived()
	})
}

func TestRunningDaemonGetsKeepalivedsNameAndPIDFile(t *testing.T) {
	onMaster(t, "master", instance, func(t *testing.T, h *fakeHost) {
		o := joiningInPlace
		o.KeepName = true
		testutil.Must(t, h.run(o))
		h.wantFiles(configfile.MigratedPath, aliasFile, identity, defaultPIDFile)
		if target, err := os.Readlink(h.Path(aliasFile)); !strings.HasSuffix(target, ownUnit) {
			t.Errorf("the alias leads to %q: %v", target, err)
		}
	})
}
