package daemon_test

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const healthz = "http://127.0.0.1/healthz"

// A servedPair is a pair whose haproxy listens on port 80. first is preferred.
type servedPair struct {
	*daemontest.World
	t             *testing.T
	first, second *daemontest.Machine
}

// withServedPair runs a test on a pair. firewall is that of the first machine from the beginning.
func withServedPair(t *testing.T, firewall func(netip.AddrPort) bool, test func(*testing.T, servedPair)) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
		w.AwaitOwner(daemontest.VIP, all[0])
		all[0].Units.Filter(firewall)
		for _, m := range all {
			m.Units.Listen(haproxy, 80)
		}
		p := servedPair{w, t, all[0], all[1]}
		p.staysHealthy(5 * time.Second)
		test(t, p)
	})
}

// after lets time pass, and then wants an owner, and a beginning of the state and its worst cause on both nodes.
func (p servedPair) after(d time.Duration, owner *daemontest.Machine, health string) {
	p.t.Helper()
	time.Sleep(d)
	for _, m := range []*daemontest.Machine{p.first, p.second} {
		if got := m.Status().Health; !strings.HasPrefix(string(got.State)+": "+got.Reason, health) || p.Owner(daemontest.VIP) != owner {
			p.t.Fatalf("%v owns, and %v says %q; want %v and %q", p.Owner(daemontest.VIP), m, got, owner, health)
		}
	}
}

func (p servedPair) staysHealthy(d time.Duration) {
	p.t.Helper()
	for range d / time.Second {
		p.after(time.Second, p.first, "healthy")
	}
}

// wantHistory wants a text once in the replicated history.
func (p servedPair) wantHistory(text string) {
	p.t.Helper()
	for _, m := range []*daemontest.Machine{p.first, p.second} {
		all := daemontest.Must[[]api.Move](m, api.PathHistory, struct{}{})
		found := slices.DeleteFunc(slices.Clone(all), func(m api.Move) bool { return !strings.Contains(m.Reason, text) })
		if len(found) != 1 || found[0].Seq == 0 {
			p.t.Errorf("%v has the history %+v, want %q once", m, all, text)
		}
	}
}

func (p servedPair) set(c state.SetCommand) {
	testutil.Must(p.t, p.Owner(daemontest.VIP).Node().Apply(p.t.Context(), state.Command{Set: &c}))
}

func dropAll(netip.AddrPort) bool { return false }

func TestHungServiceIsLeftUntilItAcceptsAgain(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.first.Units.Freeze(haproxy, true)
		p.staysHealthy(time.Second)
		p.first.Units.Freeze(haproxy, false)
		p.staysHealthy(3 * time.Second)

		p.first.Connect(daemontest.VIP)
		_, err := p.first.Reload(daemontest.File(150, tracks, "drain_connections 20"))
		testutil.Must(t, err)
		p.first.Units.Freeze(haproxy, true)
		p.after(2700*time.Millisecond, p.second, "degraded: service haproxy hangs on n1")
		if events := p.first.Events(); !mentions(events, "reset") {
			t.Errorf("the client of the hung service is left waiting: %q", events)
		}
		p.after(15*time.Second, p.second, "degraded: service haproxy hangs on n1")
		p.wantHistory("; haproxy hung")
		p.wantHistory("outage: on the owner n1, haproxy hung")
		p.first.Units.Freeze(haproxy, false)
		p.after(2*time.Second, p.second, "healthy")
		p.AwaitOwner(daemontest.VIP, p.first)
	})
}

func TestMarkerThatOutlivesItsServiceIsOverruled(t *testing.T) {
	withServedPair(t, nil, func(_ *testing.T, p servedPair) {
		const crashed = "degraded: service haproxy is down on n1: it crashed"
		p.first.Units.SetUnmarked(haproxy, false)
		p.after(2*time.Second, p.second, crashed)
		p.wantHistory("; haproxy crashed")
		p.first.Stop()
		p.first.Start()
		p.after(30*time.Second, p.second, crashed)
		p.first.Units.SetUnmarked(haproxy, true)
		p.AwaitOwner(daemontest.VIP, p.first)
	})
}

func TestServiceThatStartsWithoutItsMarkerIsFound(t *testing.T) {
	withServedPair(t, nil, func(_ *testing.T, p servedPair) {
		p.second.Units.Set(haproxy, false)
		p.after(20*time.Second, p.first, "degraded")
		p.second.Units.SetUnmarked(haproxy, true)
		p.after(5*time.Second, p.first, "healthy")
	})
}

func TestTrackSaysAtOnceWhatIsWrongWithAService(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		track := api.TrackRequest{Service: haproxy, Tracked: true}
		if _, err := daemontest.Call[api.Done](all[1], api.PathTrack, track); err == nil || len(all[0].Node().State().Services) > 0 {
			t.Errorf("a service that no node has is tracked: %v", err)
		}
		all[1].Units.Set(haproxy, false)
		all[0].Units.SlowDown(5 * time.Second)
		all[1].Units.SlowDown(5 * time.Second)
		if said := daemontest.Must[api.Done](all[1], api.PathTrack, track).Warnings; !mentions(said, "n1 has no service") || !mentions(said, "down on n2") {
			t.Errorf("the warnings are %q", said)
		}
		time.Sleep(2 * time.Second)
		for _, n := range all[0].Status().Nodes {
			if n.Services[0].State != api.ServiceDown {
				t.Errorf("%s has %+v", n.Name, n.Services)
			}
		}
		daemontest.Must[api.Done](all[1], api.PathTrack, api.TrackRequest{Service: "later", Tracked: true, Force: true})

		all[1].Stop() // it may have the service
		w.AwaitOwner(daemontest.VIP, all[0])
		track.Service = "nginx"
		if said := daemontest.Must[api.Done](all[0], api.PathTrack, track).Warnings; !mentions(said, "cannot ask n2") {
			t.Errorf("the warnings are %q", said)
		}
	})
}

func TestClosedPortIsReportedAndMovesNothing(t *testing.T) {
	withServedPair(t, nil, func(_ *testing.T, p servedPair) {
		p.first.Units.Filter(dropAll)
		p.staysHealthy(time.Second)
		p.first.Units.Filter(nil)
		p.staysHealthy(5 * time.Second)

		p.first.Units.Filter(dropAll)
		p.after(4500*time.Millisecond, p.first, "outage: port 80 of "+daemontest.VIP.String()+" on the owner n1")
		p.after(10*time.Second, p.first, "outage")
		p.first.Units.Filter(nil)
		p.after(3*time.Second, p.first, "healthy")

		p.second.Units.Filter(dropAll)
		p.after(13*time.Second, p.first, "degraded: port 80 of "+p.second.IP.String()+" on n2")
		p.wantHistory("outage: port 80")
		p.first.Units.Set(haproxy, false) // the virtual address has never answered on n2
		p.after(5*time.Second, p.second, "outage: port 80")
	})
}

// limitRate is "ufw limit": it drops the sixth connection in 30 s, and counts the dropped ones too.
func limitRate() func(netip.AddrPort) bool {
	var seen []time.Time
	return func(netip.AddrPort) bool {
		seen = append(slices.DeleteFunc(seen, func(at time.Time) bool { return time.Since(at) > 30*time.Second }), time.Now())
		return len(seen) < 6
	}
}

// Both firewalls open the ports only at the virtual address. The owner's bans a host for its fifth knock elsewhere.
func TestComparisonOfFirewallsCausesNoBan(t *testing.T) {
	for _, ports := range [][]uint16{{443}, {443, 444, 445, 446, 447, 448}} {
		withServedPair(t, nil, func(t *testing.T, p servedPair) {
			var closed atomic.Int32
			p.first.Units.Filter(func(to netip.AddrPort) bool {
				if to.Addr() != daemontest.VIP {
					closed.Add(1)
				}
				return to.Addr() == daemontest.VIP && closed.Load() < 5
			})
			p.second.Units.Filter(func(to netip.AddrPort) bool { return to.Port() == 80 })
			listen := func(ports ...uint16) {
				p.first.Units.Listen(haproxy, ports...)
				p.second.Units.Listen(haproxy, ports...)
				p.staysHealthy(45 * time.Second)
			}
			for range 3 { // the plan loses the knocks, as at a restart of the service
				listen(ports...)
				listen()
			}
			if n := closed.Load(); n < 1 || n > 4 {
				t.Errorf("the standby has knocked on closed ports %d times, want 1 to 4", n)
			}
		})
	}
}

func TestFirewallsCauseNoFalseAlarm(t *testing.T) {
	for name, tt := range testutil.SampleNamed(map[string]struct {
		firewall func(netip.AddrPort) bool
		want     api.PortState
	}{
		"closed to the peer": {dropAll, api.PortUnverified},
		"rate limit":         {limitRate(), api.PortUnverified},
	}) {
		t.Run(name, func(t *testing.T) {
			withServedPair(t, tt.firewall, func(t *testing.T, p servedPair) {
				p.staysHealthy(200 * time.Second)
				if ports := p.first.Status().Nodes[0].Ports; len(ports) != 1 || ports[0].State != tt.want {
					t.Errorf("the ports are %+v, want %s", ports, tt.want)
				}
			})
		})
	}
}

func TestAddressThatNeverAnswersBesideAWorkingPortIsNotVerified(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
		p := servedPair{w, t, all[0], all[1]}
		p.first.Units.Filter(func(to netip.AddrPort) bool { return to.Addr() != daemontest.VIP })
		p.first.Units.Listen(haproxy, 80)
		p.after(30*time.Second, p.first, "degraded: not verified")
		p.first.Units.Filter(nil)
		p.after(35*time.Second, p.first, "healthy")
	})
}

func TestAlarmForANewRateLimitEnds(t *testing.T) {
	testutil.Long(t)
	withServedPair(t, nil, func(_ *testing.T, p servedPair) {
		p.first.Units.Filter(limitRate())
		time.Sleep(90 * time.Second)
		p.staysHealthy(200 * time.Second)
	})
}

func TestOneSettingTurnsKnocksOff(t *testing.T) {
	for name, turnOff := range testutil.SampleNamed(map[string]func(servedPair){
		"cluster": func(p servedPair) { p.set(state.SetCommand{NoKnock: new(true)}) },
		"file":    func(p servedPair) { mustReload(p.t, p.first, "raft {\n knock off\n}\n"+daemontest.File(150, tracks)) },
	}) {
		t.Run(name, func(t *testing.T) {
			withServedPair(t, nil, func(t *testing.T, p servedPair) {
				turnOff(p)
				time.Sleep(3 * time.Second)
				var knocked atomic.Bool
				for _, m := range p.Machines {
					m.Units.Filter(func(netip.AddrPort) bool { return knocked.Swap(true) })
				}
				p.staysHealthy(20 * time.Second)
				if knocked.Load() {
					t.Error("a node still knocks")
				}
			})
		})
	}
}

func TestFailingURLRanksItsNodeLast(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.set(state.SetCommand{Check: new(healthz)})
		p.staysHealthy(3 * time.Second)

		before := p.Takeovers()
		p.first.Units.Respond(urlcheck.StatusError(503))
		p.second.Units.Respond(urlcheck.StatusError(503))
		p.after(3*time.Second, p.first, "outage: check "+healthz+" fails on the owner n1 (status 503)")
		p.second.Units.Respond(nil)
		p.first.Units.Respond(nil)
		p.after(15*time.Second, p.first, "healthy")
		if p.Takeovers() != before {
			t.Error("a failure on both nodes has moved the address")
		}

		p.first.Units.Respond(context.DeadlineExceeded)
		p.after(1800*time.Millisecond, p.second, "degraded: check "+healthz+" fails on n1 (timed out)")
		p.set(state.SetCommand{Check: new("")})
		p.AwaitOwner(daemontest.VIP, p.first)
	})
}

func TestRequiredURLSelectsTheOwnerWithoutAFile(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start("raft {\n}\n", "raft {\n}\n")
		daemontest.Must[api.Done](all[0], api.PathVIPAdd, api.VIPRequest{Prefix: netip.PrefixFrom(daemontest.VIP, 24)})
		w.AwaitHealthy(all...)
		p, replica := servedPair{w, t, all[0], all[1]}, urlcheck.StatusError(503)
		p.first.Units.Respond(replica)
		p.set(state.SetCommand{Require: new(healthz)})
		p.after(2*time.Second, p.second, "healthy")
		p.second.Units.Respond(replica)
		p.after(2*time.Second, nil, "outage")
		p.first.Units.Respond(nil)
		p.after(2*time.Second, p.first, "healthy")

		before := w.Takeovers()
		p.first.PowerOff()
		time.Sleep(5 * time.Second)
		if w.Takeovers() != before {
			t.Error("the replica stands in")
		}
		p.second.Units.Respond(nil)
		w.AwaitOwner(daemontest.VIP, p.second)
	})
}

func TestOutageOfAStandInReachesThePeersHistory(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.second.Units.Set(haproxy, false)
		powerOn := p.first.PowerOff()
		time.Sleep(5 * time.Second)
		powerOn()
		p.AwaitOwner(daemontest.VIP, p.first)
		time.Sleep(20 * time.Second)
		for _, m := range []*daemontest.Machine{p.first, p.second} {
			history := daemontest.Must[[]api.Move](m, api.PathHistory, struct{}{})
			if long := slices.DeleteFunc(slices.Clone(history), func(e api.Move) bool { return !e.Outage || e.From != p.second.Name || e.Gap < 4 }); len(long) != 1 {
				t.Errorf("the history of %v is %+v", m, history)
			}
		}
	})
}
