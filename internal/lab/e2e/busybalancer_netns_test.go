//go:build nightly

package e2e

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestBusyBalancerResetsEveryConnection restarts HAProxy on a machine with one processor. It has more clients
// than the new owner would tickle, so only the resets can reach them all.
func TestBusyBalancerResetsEveryConnection(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const connections = 200_000
	f := newFleet(t, 2)
	f.install()
	must(t, f.lab.RouteVia(t.Context(), f.lab.Client(0)))
	for i, m := range f.machines {
		must(t, m.UseProcessor(i%runtime.NumCPU()))
		must(t, StartHAProxy(f.ctx, m))
	}
	f.found(f.machines, fmt.Sprintf("--service haproxy --vip %v/24", documentedVIP))
	f.eventually("a healthy pair", func() error {
		_, err := f.machines[0].Must(f.ctx, "raftvip status --check")
		return err
	})
	owner := f.waitOwner(documentedVIP, f.machines...)
	must(t, WithIdleClients(f.ctx, f.lab, owner, documentedVIP, connections, func(clients *IdleClients) error {
		f.run(owner, "systemctl restart haproxy")
		f.eventually("the end of the resets", func() error {
			_, err := owner.Must(f.ctx, "journalctl -u raftvip | grep -q 'the connections of a move have ended'")
			return err
		})
		left, err := clients.Established(f.ctx)
		if left > 0 {
			t.Errorf("%d of %d clients got no reset", left, connections)
		}
		return err
	}))
	for _, m := range f.machines {
		if lines := f.run(m, "journalctl -u raftvip | grep -E 'the lease has returned|raising heartbeat_timeout' || true"); lines != "" {
			t.Errorf("%s has missed heartbeats:\n%s", m.Name, lines)
		}
	}
	t.Log(f.run(owner, "journalctl -o short-precise -u raftvip | grep connections"))
}
