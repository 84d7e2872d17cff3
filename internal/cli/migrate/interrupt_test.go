package migrate

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// A disturbedHost lets something happen in the middle of a migration.
type disturbedHost struct {
	*fakeHost
	// proxyARP makes another machine answer for every address.
	proxyARP                  bool
	duringSurvey, duringWatch func()
}

func (h disturbedHost) Answered(context.Context, string, netip.Addr) (bool, error) {
	return h.proxyARP, nil
}

func (h disturbedHost) LAN(ctx context.Context, c *config.Config, in *config.Instance, gateway string) (LAN, error) {
	if h.duringSurvey != nil {
		h.duringSurvey()
	}
	return h.fakeHost.LAN(ctx, c, in, gateway)
}

func (h disturbedHost) HearMaster(ctx context.Context, _ []*config.Instance, _ func(netip.Addr) bool) (netip.Addr, error) {
	if h.duringWatch != nil {
		h.duringWatch()
	}
	<-ctx.Done()
	return netip.Addr{}, nil
}

func (h disturbedHost) migrate(ctx context.Context, token string) error {
	m := h.migration(Options{Peer: "192.0.2.3", Token: token})
	m.Host = h
	return m.Run(ctx)
}

// printedToken returns the token of a line that migrate has printed for the file instance.
func printedToken() string {
	c, _ := config.LoadBytes("keepalived.conf", []byte(instance), config.Options{Stage: config.StageBeside})
	return "T+" + digest(c)
}

func TestInterruptedSurveyChangesNothing(t *testing.T) {
	onBackup(t, "the master", instance, func(t *testing.T, h *fakeHost) {
		h.serves = true
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		if err := (disturbedHost{fakeHost: h, duringSurvey: interrupt}).migrate(ctx, "T"); !errors.Is(err, errInterrupted) || len(h.steps) > 0 {
			t.Errorf("Run returned %v after the steps %q, want an interruption and no step", err, h.steps)
		}
	})
}

func TestInterruptedWatchLeavesAPrimaryWithRaftvip(t *testing.T) {
	onBackup(t, "a database's primary", instance, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		const barred = "+0"
		err := disturbedHost{fakeHost: h, duringWatch: interrupt}.migrate(ctx, printedToken()+barred)
		if !errors.Is(err, errInterrupted) || strings.Contains(h.talk.String(), "going back") {
			t.Errorf("Run returned %v, want an interruption that leaves raftvip running; it said:\n%s", err, &h.talk)
		}
	})
}

func TestInterruptedSwapLeavesAPrimaryWithOneDaemon(t *testing.T) {
	for _, killed := range []string{"disable", "daemon-reload", "enable"} {
		onBackup(t, killed, instance, func(t *testing.T, h *fakeHost) {
			h.serves, h.peerPreempts = true, false
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			const barred = "+0"
			m := h.migration(Options{Peer: "192.0.2.3", Token: printedToken() + barred})
			m.Systemctl = func(ctx context.Context, args ...string) (string, error) {
				if args[0] == killed {
					interrupt()
				}
				if err := ctx.Err(); err != nil {
					return "", err
				}
				return h.systemctl(ctx, args...)
			}
			if err := m.Run(ctx); !errors.Is(err, errInterrupted) || h.old.active == h.own.active {
				t.Errorf("Run returned %v after the steps %q, want an interruption, and either keepalived or raftvip running", err, h.steps)
			}
		})
	}
}

func TestProxyARPIsNoTakeover(t *testing.T) {
	onBackup(t, "a backup that does not preempt", instance, func(t *testing.T, h *fakeHost) {
		h.serves, h.peerPreempts = true, false
		if err := (disturbedHost{fakeHost: h, proxyARP: true}).migrate(t.Context(), printedToken()); err == nil || !h.serves {
			t.Errorf("Run returned %v after the steps %q, want an error, and keepalived still serving", err, h.steps)
		}
	})
}

func TestFinishOverrulesAClaim(t *testing.T) {
	onBackup(t, "a duplicate address", instance, func(t *testing.T, h *fakeHost) {
		h.serves = true
		if err := h.run(Options{Peer: "192.0.2.3", Token: "T"}); err != nil {
			t.Fatal(err)
		}
		h.spoil = func(st *api.Status) {
			st.Nodes[1].Claims = []api.Claim{{Address: virtualIP.Addr(), MAC: "02:00:00:00:00:09", Last: time.Now()}}
		}
		if err := h.run(Options{Finish: true}); err != nil || !strings.Contains(h.talk.String(), "02:00:00:00:00:09") {
			t.Errorf("--finish returned %v, want success and a warning about the claim; it said:\n%s", err, &h.talk)
		}
	})
}
