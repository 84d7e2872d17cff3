package daemon_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// withBoundProxy starts a pair whose owner runs an untracked haproxy on the virtual address.
func withBoundProxy(w *daemontest.World, lines ...string) (owner, standby *daemontest.Machine) {
	all := w.Start(daemontest.File(100, lines...), daemontest.File(100, lines...))
	w.AwaitOwner(daemontest.VIP, all[0])
	all[0].Units.Set("haproxy", true)
	all[0].Units.Listen("haproxy", 80)
	all[0].Units.Bind("haproxy", daemontest.VIP)
	return all[0], all[1]
}

func TestFailedUntrackedServerIsDegradedBeforeAndAfterAMove(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		owner, standby := withBoundProxy(w)
		want := func(summary string) {
			t.Helper()
			time.Sleep(25 * time.Second)
			for _, m := range w.Machines {
				if got := m.Status().Health; !strings.HasPrefix(string(got.State)+": "+got.Summary, summary) {
					t.Errorf("%v says %+v, want %q", m, got, summary)
				}
			}
		}
		standby.Units.Fail("haproxy")
		want("degraded: n1 serves 192.0.2.100; service haproxy has failed on n2")
		daemontest.Must[api.TransferResult](owner, api.PathTransfer, api.TransferRequest{Node: standby.Name})
		const doubt = "degraded: n2 has 192.0.2.100, but clients may be unserved: service haproxy has failed on n2"
		want(doubt)
		owner.Units.Set("haproxy", false)
		want(doubt)
		standby.Units.Set("haproxy", true)
		want("healthy: n2 serves")
	})
}

func TestUntrackedServerThatNeedsNoStandbyRaisesNoAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		line    string
		standby func(*daemontest.Units)
	}{
		"a hook starts it":           {"notify_master /bin/true", func(u *daemontest.Units) { u.Fail("haproxy") }},
		"it binds addresses later":   {"", func(u *daemontest.Units) { u.Set("haproxy", true) }},
		"it is stopped on purpose":   {"", func(u *daemontest.Units) { u.Set("haproxy", false) }},
		"it is installed on one":     {"", func(*daemontest.Units) {}},
		"another service has failed": {"", func(u *daemontest.Units) { u.Fail("backup") }},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				owner, standby := withBoundProxy(w, c.line)
				c.standby(&standby.Units)
				time.Sleep(25 * time.Second)
				if got := owner.Status().Health; got.State != api.Healthy {
					t.Errorf("status says %+v, want healthy", got)
				}
			})
		})
	}
}
