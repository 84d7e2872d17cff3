package daemon_test

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// wantOrder checks that the events include these, in this order.
func wantOrder(t *testing.T, events []string, want ...string) {
	t.Helper()
	rest := events
	for _, event := range want {
		i := slices.Index(rest, event)
		if i < 0 {
			t.Errorf("the events are %q, want %q among them", events, want)
			return
		}
		rest = rest[i+1:]
	}
}

func TestShutdownHandsOverBeforeItClosesAnything(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		all[0].Events()
		all[0].Stop()
		if w.Owner(daemontest.VIP) != all[1] {
			t.Errorf("%v owns when the daemon has ended", w.Owner(daemontest.VIP))
		}
		events := all[0].Events()
		wantOrder(t, events, "silent "+daemontest.VIP.String(), "systemd stopping", "close control socket")
		wantOrder(t, events, "silent "+daemontest.VIP.String(), "delete "+daemontest.VIP.String(), "close control socket")
	})
}

func TestShutdownRemovesTheAddressWithoutAnyPeer(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100), daemontest.File(50))
		all[0].Isolate()
		all[0].Stop()
		if has := all[0].Host().Has(daemontest.Link); len(has) != 1 {
			t.Errorf("the interface keeps %q", has)
		}
	})
}

func TestStoppedNodeOfAPairLeavesTheThirdVoteWithItsPeer(t *testing.T) {
	const owner = "raft {\n tiebreak owner\n}\n"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(owner+daemontest.File(150), owner+daemontest.File(100))
		all[0].Stop()
		time.Sleep(time.Minute)
		if st := all[1].Status(); w.Owner(daemontest.VIP) != all[1] || st.Tiebreak.Holder != all[1].Name {
			t.Errorf("%v owns, and %q holds the third vote", w.Owner(daemontest.VIP), st.Tiebreak.Holder)
		}
	})
}

func TestShutdownWaitsForDrainingConnections(t *testing.T) {
	const drains = "drain_connections 20"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150, drains), daemontest.File(100, drains))
		finish := all[0].Connect(daemontest.VIP)
		all[0].Terminate()
		w.AwaitOwner(daemontest.VIP, all[1])
		time.Sleep(5 * time.Second)
		if !all[0].Running() {
			t.Fatalf("the daemon has ended with a connection open: %q", all[0].Events())
		}
		finish()
		time.Sleep(3 * time.Second)
		if events := all[0].Events(); all[0].Running() || slices.Contains(events, "reset connection 1") {
			t.Errorf("the daemon runs: %t; the events are %q", all[0].Running(), events)
		}
	})
}

func TestDrainMovesTheAddressAndUndrainBringsItBack(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		all[0].Connect(daemontest.VIP)
		daemontest.Must[api.Done](all[1], api.PathDrain, api.DrainRequest{Node: all[0].Name, Drained: true})
		w.AwaitOwner(daemontest.VIP, all[1])
		time.Sleep(time.Second)
		wantOrder(t, all[0].Events(), "silent "+daemontest.VIP.String(), "reset connection 1")

		if _, err := daemontest.Call[api.Done](all[1], api.PathDrain, api.DrainRequest{Node: all[1].Name, Drained: true}); err == nil {
			t.Error("the last eligible node was drained")
		}
		all[0].Stop()
		all[0].Start()
		time.Sleep(20 * time.Second)
		if w.Owner(daemontest.VIP) != all[1] {
			t.Errorf("%v owns after a restart of the drained node", w.Owner(daemontest.VIP))
		}
		daemontest.Must[api.Done](all[0], api.PathDrain, api.DrainRequest{Node: all[0].Name})
		w.AwaitOwner(daemontest.VIP, all[0])
	})
}

func TestDrainResetsConnectionsOnlyAtTheLimit(t *testing.T) {
	const drains = "drain_connections 10"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150, drains), daemontest.File(100, drains))
		finish := all[0].Connect(daemontest.VIP)
		all[0].Connect(daemontest.VIP)
		daemontest.Must[api.Done](all[0], api.PathDrain, api.DrainRequest{Node: all[0].Name, Drained: true})
		w.AwaitOwner(daemontest.VIP, all[1])
		finish()
		time.Sleep(8 * time.Second)
		if events := all[0].Events(); mentions(events, "reset") || mentions(events, "delete") {
			t.Errorf("before the limit: %q", events)
		}
		time.Sleep(8 * time.Second)
		events := all[0].Events()
		if wantOrder(t, events, "reset connection 2", "delete "+daemontest.VIP.String()); slices.Contains(events, "reset connection 1") {
			t.Errorf("the finished connection was reset: %q", events)
		}
	})
}
