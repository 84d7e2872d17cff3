package migrate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestFileThatDropsTheMastersAdvertisementsIsRefused(t *testing.T) {
	for name, inPlace := range map[string]bool{"in place": true, "by a move": false} {
		onBackup(t, name, instanceWith(password), func(t *testing.T, h *fakeHost) {
			h.inPlace, h.running = inPlace, instance
			for _, o := range []Options{{}, {Force: true}, {DryRun: true}, joiningInPlace} {
				wantError(t, h.run(o), "second master of V", "192.0.2.1 has no authentication", "nothing was changed", "has not loaded")
				h.wantSteps()
				h.wantFiles()
			}
		})
	}
}

func TestMasterWithAnUnloadedEditNeedsForce(t *testing.T) {
	onMaster(t, "a password", instanceWith(password), func(t *testing.T, h *fakeHost) {
		h.running = instance
		o := joiningInPlace
		wantError(t, h.run(o), "keepalived's own advertisement of V has no authentication", "--force")
		h.wantSteps()
		o.Force = true
		testutil.Must(t, h.run(o))
	})
}

func TestInstanceThatNobodyAdvertisesNeedsForce(t *testing.T) {
	onBackupInPlace(t, "an added instance", instance+edited("V {", "W {", "id 7", "id 8", ".10/", ".20/"), func(t *testing.T, h *fakeHost) {
		h.running = instance
		wantError(t, h.run(Options{}), "no machine advertises W", "nothing was changed", "--force")
		wantText(t, h.talk.String(), "still waiting: no advertisement of W")
		h.wantSteps()
		testutil.Must(t, h.run(Options{DryRun: true}))
		wantText(t, h.talk.String(), "warning: ", "no machine advertises W")
		testutil.Must(t, h.run(Options{Force: true}))
	})
}

func TestOrdinarySitesPassTheVerification(t *testing.T) {
	for name, c := range map[string]struct {
		line           string
		o              Options
		serves, silent bool
		within         time.Duration
	}{
		"a backup":                      {within: 2 * time.Second},
		"a long interval":               {line: "advert_int 60", within: 61 * time.Second},
		"the master":                    {o: joiningInPlace, serves: true, within: 2 * time.Second},
		"a master whose peer is dead":   {line: unicast, o: Options{Force: true}, serves: true, silent: true, within: 5 * time.Second},
		"a cluster that speaks no VRRP": {o: joining, silent: true, within: 5 * time.Second},
	} {
		onBackupInPlace(t, name, instanceWith(c.line), func(t *testing.T, h *fakeHost) {
			h.serves, h.silent, c.o.DryRun = c.serves, c.silent, true
			began := time.Now()
			testutil.Must(t, h.run(c.o))
			if took := time.Since(began); took > c.within || strings.Contains(h.talk.String(), "advertises") {
				t.Errorf("the dry run took %v, want at most %v and no warning:\n%s", took, c.within, &h.talk)
			}
			if c.within > 2*reportEvery {
				wantText(t, h.talk.String(), "still waiting: no advertisement of V")
			}
		})
	}
}

func TestRepetitionVerifiesTheFileAgain(t *testing.T) {
	onBackupInPlace(t, "an edit after Ctrl-C", instance, func(t *testing.T, h *fakeHost) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		h.onStep = map[string]func(){"start raftvip": interrupt}
		if err := h.migration(Options{}).Run(ctx); !errors.Is(err, errInterrupted) {
			t.Fatalf("Run returned %v, want an interruption", err)
		}
		h.running = instance
		h.write(oldFile, instanceWith(password))
		wantError(t, h.run(Options{}), "second master of V", "has not loaded")
		h.wantKeepalived()
	})
}

func TestBackupThatWouldPreemptIsNotReplaced(t *testing.T) {
	onBackupInPlace(t, "a raised priority", instanceWith("priority 200"), func(t *testing.T, h *fakeHost) {
		h.running = instance
		h.spoil = func(st *api.Status) {
			st.Nodes[0].Checks = []check.InstanceReport{{Name: "V", Effective: 200, Ready: true}}
		}
		wantError(t, h.run(Options{}), "would preempt 192.0.2.1", "priority 200 against 100", "has not loaded")
		h.wantKeepalived()
		h.wantFiles(keptData)
	})
}

func TestBackupThatHasBecomeMasterIsNoSuccess(t *testing.T) {
	onBackupInPlace(t, "the master gives way", instance, func(t *testing.T, h *fakeHost) {
		h.onStep = map[string]func(){"disable --now keepalived": func() { h.serves = true }}
		wantError(t, h.run(Options{}), "has replaced 192.0.2.1 as the master of V")
		h.wantRaftvip()
		testutil.Must(t, h.run(Options{}))
	})
	onBackupInPlace(t, "the master stays", instance, func(t *testing.T, h *fakeHost) {
		h.onStep = map[string]func(){"disable --now keepalived": func() { h.serves, h.rival, h.running = true, true, edited("id 7", "id 8") }}
		for range 2 {
			wantError(t, h.run(Options{}), "this machine and 192.0.2.1 are both VRRP masters of V", "has virtual_router_id 8")
		}
	})
}
