package daemon_test

import (
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const emptyFile = "raft {\n}\n"

// withBarePair runs a test on a pair whose address is in no file.
func withBarePair(t *testing.T, test func(*testing.T, servedPair)) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(emptyFile, emptyFile)
		dt.Must[api.Done](all[0], api.PathVIPAdd, api.VIPRequest{Prefix: netip.PrefixFrom(dt.VIP, 24)})
		w.AwaitHealthy(all...)
		w.AwaitOwner(dt.VIP, all[0])
		test(t, servedPair{w, t, all[0], all[1]})
	})
}

func setOn(m *dt.Machine, c state.SetCommand) api.SetResult {
	return dt.Must[api.SetResult](m, api.PathSet, api.SetRequest{Set: c})
}

func TestPreferredNodeOwnsUntilATransferOrItsFileSaysOtherwise(t *testing.T) {
	withBarePair(t, func(t *testing.T, p servedPair) {
		const settled = 10 * time.Second
		setOn(p.second, state.SetCommand{Prefer: new("n2")})
		p.after(settled, p.second, "healthy")
		dt.Must[api.TransferResult](p.first, api.PathTransfer, api.TransferRequest{Node: "n1"})
		p.after(settled, p.first, "healthy")
		setOn(p.second, state.SetCommand{Prefer: new("n2")})
		p.after(settled, p.second, "healthy")

		restart := func(want *dt.Machine) {
			t.Helper()
			p.second.Stop()
			p.second.Start()
			p.after(settled, want, "healthy")
		}
		restart(p.second)
		setOn(p.first, state.SetCommand{Prefer: new("")})
		restart(p.first)

		_, err := p.second.Reload("vrrp_instance default {\n priority 100\n}\n")
		testutil.Must(t, err)
		if said := setOn(p.first, state.SetCommand{Prefer: new("n2")}).Warnings; !mentions(said, "the file of n2 wins") {
			t.Errorf("set says %q", said)
		}
		p.after(settled, p.first, "healthy")
	})
}

func TestSettingsReachALaterNodeAndEveryGroup(t *testing.T) {
	testutil.Long(t)
	dt.Run(t, func(t *testing.T, w *dt.World) {
		const file = "raft {\n ownership separate\n}\n"
		first, other := w.Start(file, file)[0], dt.VIP.Next()
		dt.Must[api.Done](first, api.PathVIPAdd, api.VIPRequest{Prefix: netip.PrefixFrom(dt.VIP, 24)})
		dt.Must[api.Done](first, api.PathVIPAdd, api.VIPRequest{Prefix: netip.PrefixFrom(other, 24), Instance: "other"})
		dt.Must[api.SetResult](first, api.PathSet, api.SetRequest{Set: state.SetCommand{Prefer: new("n3"), StatusPage: new(":7356")}, Force: true})
		later := w.Add(file)
		testutil.Must(t, later.Join(first, dt.JoinOptions{}))
		later.Start()
		w.AwaitOwner(dt.VIP, later)
		w.AwaitOwner(other, later)
		for _, m := range []*dt.Machine{first, later} {
			if status, _ := m.GetPage("/healthz"); status != http.StatusOK {
				t.Errorf("the page of %v has status %d", m, status)
			}
		}
	})
}

func TestAddressOfVIPAddGetsTheClustersDraining(t *testing.T) {
	testutil.Long(t)
	withBarePair(t, func(t *testing.T, p servedPair) {
		setOn(p.second, state.SetCommand{Drain: new(30 * time.Second)})
		p.first.Connect(dt.VIP)
		dt.Must[api.TransferResult](p.first, api.PathTransfer, api.TransferRequest{Node: "n2"})
		for _, wantReset := range []bool{false, true} {
			time.Sleep(20 * time.Second)
			if events := p.first.Events(); mentions(events, "reset") != wantReset {
				t.Fatalf("want a reset: %t; got %q", wantReset, events)
			}
		}
	})
}

func TestSetTimeoutForgetsPausesAndYieldsToAFile(t *testing.T) {
	testutil.Long(t)
	withBarePair(t, func(t *testing.T, p servedPair) {
		set := func(d time.Duration) []string { return setOn(p.first, state.SetCommand{Timeout: &d}).Warnings }
		pauses := func(n int, seconds float64, mode string) {
			for range n {
				pause(p.World, p.second, 500*time.Millisecond)
			}
			awaitTimeout(p.World, p.first, seconds, mode)
		}
		pauses(2, 1.2, api.HeartbeatAuto)
		set(0)
		pauses(0, 0.3, api.HeartbeatAuto)
		time.Sleep(5 * time.Second)
		pauses(1, 0.3, api.HeartbeatAuto)
		pauses(1, 1.2, api.HeartbeatAuto)
		set(time.Second)
		pauses(0, 1, api.HeartbeatFixed)
		set(300 * time.Millisecond)
		pauses(3, 0.3, api.HeartbeatFixed)

		_, err := p.second.Reload("raft {\n heartbeat_timeout auto\n}\n")
		testutil.Must(t, err)
		if said := set(time.Second); !mentions(said, "the file of n2 wins") {
			t.Errorf("set says %q", said)
		}
		pauses(0, 0.3, api.HeartbeatAuto)
	})
}

func TestPreferSaysWhenTheAddressMovesOrWhyItDoesNot(t *testing.T) {
	withBarePair(t, func(t *testing.T, p servedPair) {
		for _, m := range []*dt.Machine{p.second, p.first} {
			if r := setOn(p.first, state.SetCommand{Prefer: &m.Name}); len(r.Warnings) > 0 || !mentions(r.Settings[0].Notes, "move to "+m.Name+" in about 4s") {
				t.Errorf("set says %+v", r)
			}
			p.after(5*time.Second, m, "healthy")
		}
		mustReload(t, p.first, "vrrp_instance default {\n state MASTER\n}\n")
		time.Sleep(2 * time.Second)
		if r := setOn(p.second, state.SetCommand{Prefer: new("n2")}); !mentions(r.Warnings, "moves nothing") || len(r.Settings[0].Notes) > 0 {
			t.Errorf("set says %+v", r)
		}
		p.after(10*time.Second, p.first, "healthy")
	})
}
