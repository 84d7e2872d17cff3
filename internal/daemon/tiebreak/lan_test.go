package tiebreak_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const timeout = dt.Heartbeat

// A lanPair is two real daemons on a simulated LAN. owner has the higher priority.
type lanPair struct {
	*dt.World
	t              *testing.T
	owner, standby *dt.Machine
}

// onLAN runs a test on a default pair. The world fails it if two machines ever answer for an address.
func onLAN(t *testing.T, faults dt.LANFaults, test func(p lanPair)) {
	withFiles(t, faults, dt.File(150), dt.File(100), test)
}

func withFiles(t *testing.T, faults dt.LANFaults, first, second string, test func(p lanPair)) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		w.LAN.Set(faults)
		all := w.Start(first, second)
		p := lanPair{w, t, all[0], all[1]}
		if w.Owner(dt.VIP) == all[1] {
			p.owner, p.standby = all[1], all[0]
		}
		test(p)
	})
}

// bothWays runs a test with the owner on the node with the lower ID, and on the other.
func bothWays(t *testing.T, faults dt.LANFaults, test func(p lanPair)) {
	t.Run("n1 owns", func(t *testing.T) { onLAN(t, faults, test) })
	if !testing.Short() {
		t.Run("n2 owns", func(t *testing.T) { withFiles(t, faults, dt.File(100), dt.File(150), test) })
	}
}

// gap returns for how long nobody answers for an address in the time after a fault.
func (p lanPair) gap(addr netip.Addr, within time.Duration, fault func()) (silent time.Duration) {
	fault()
	for range within / time.Millisecond {
		if time.Sleep(time.Millisecond); p.Owner(addr) == nil {
			silent += time.Millisecond
		}
	}
	return silent
}

// expect checks who answers after a fault, and that the address was silent for at most so long.
func (p lanPair) expect(want *dt.Machine, most time.Duration, fault func()) {
	p.t.Helper()
	if gap := p.gap(dt.VIP, 4*time.Second, fault); gap > most || p.Owner(dt.VIP) != want {
		p.t.Fatalf("%v answers after a gap of %v, want %v after at most %v", p.Owner(dt.VIP), gap, want, most)
	}
}

func (p lanPair) set(f dt.LANFaults) func() { return func() { p.LAN.Set(f) } }

func (p lanPair) towardsStandby() dt.Direction {
	return dt.Direction{From: p.owner.IP, To: p.standby.IP}
}

func (p lanPair) awaitSetting(want string) {
	p.t.Helper()
	p.Await(2*time.Minute, func() error {
		if tb := p.standby.Status().Tiebreak; tb == nil || tb.Setting != want || !tb.Ready {
			time.Sleep(time.Second)
			return fmt.Errorf("%+v, want %s", tb, want)
		}
		return nil
	})
}

func (p lanPair) warnings() string { return strings.Join(p.standby.Status().Warnings, "\n") }

func TestTakeoverTimes(t *testing.T) {
	for gateway, faults := range testutil.SampleNamed(map[string]dt.LANFaults{"forwards": {}, "only answers ARP": {NoForwarding: true}}) {
		for name, tt := range testutil.SampleNamed(map[string]struct {
			fault func(p lanPair)
			most  time.Duration
		}{
			"power loss": {func(p lanPair) { p.owner.PowerOff() }, timeout * 105 / 100},
			"kill -9":    {func(p lanPair) { p.owner.Kill() }, timeout / 5},
			"the owner receives nothing": {func(p lanPair) {
				_, in := p.owner.Directions()
				p.Net.Cut(in...)
			}, timeout * 3 / 10}, // after its lease, which lasts for up to 0.9 timeouts more
		}) {
			t.Run(name+", the gateway "+gateway, func(t *testing.T) {
				onLAN(t, faults, func(p lanPair) { p.expect(p.standby, tt.most, func() { tt.fault(p) }) })
			})
		}
	}
}

func TestOneOwnerWhileBothReachAGatewayThatForwards(t *testing.T) {
	for name, lost := range testutil.SampleNamed(map[string]func(d dt.Direction) []dt.Direction{
		"isolated ports":            func(d dt.Direction) []dt.Direction { return []dt.Direction{d, d.Reverse()} },
		"the standby hears nothing": func(d dt.Direction) []dt.Direction { return []dt.Direction{d} },
		"the owner hears nothing":   func(d dt.Direction) []dt.Direction { return []dt.Direction{d.Reverse()} },
	}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				p.expect(p.owner, 0, func() {
					p.LAN.Set(dt.LANFaults{Lost: lost(p.towardsStandby())})
					p.Net.Cut(lost(p.towardsStandby())...)
				})
				p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
			})
		})
	}
}

func TestOneOwnerInOneWayLossWithoutForwarding(t *testing.T) {
	lose := func(p lanPair, d dt.Direction) func() {
		return func() { p.LAN.Set(dt.LANFaults{NoForwarding: true, Lost: []dt.Direction{d}}); p.Net.Cut(d) }
	}
	bothWays(t, dt.LANFaults{NoForwarding: true}, func(p lanPair) { p.expect(p.owner, 0, lose(p, p.towardsStandby().Reverse())) })
	bothWays(t, dt.LANFaults{NoForwarding: true}, func(p lanPair) { p.expect(p.standby, timeout/5, lose(p, p.towardsStandby())) })
}

func TestRivalsSettleWhenTheyHearEachOther(t *testing.T) {
	for name, healed := range testutil.SampleNamed(map[string]dt.LANFaults{"by advertisements": {}, "by ARP alone": {OnlyARP: true}}) {
		t.Run(name, func(t *testing.T) {
			bothWays(t, dt.LANFaults{}, func(p lanPair) {
				p.LAN.Split()
				p.owner.CutFrom(p.standby)
				time.Sleep(5 * time.Second)
				p.owner.Events()
				p.standby.Events()
				if gap := p.gap(dt.VIP, 1500*time.Millisecond, p.set(healed)); gap > 0 {
					p.t.Errorf("a gap of %v", gap)
				}
				p.ForgetOverlaps()
				if events := p.Owner(dt.VIP).Events(); !slices.Contains(events, "announce "+dt.VIP.String()) {
					p.t.Errorf("clients may keep the other node's MAC address: %q", events)
				}
				time.Sleep(3 * time.Second)
			})
		})
	}
}

// TCP may stay in its backoff for seconds after a split, and the leader cannot hand over until then.
func TestRivalsSettleWhenOnlyHeartbeatsReturn(t *testing.T) {
	bothWays(t, dt.LANFaults{}, func(p lanPair) {
		p.LAN.Split()
		heal := p.owner.CutFrom(p.standby)
		time.Sleep(5 * time.Second)
		healStreams := p.Net.CutStreams(p.towardsStandby(), p.towardsStandby().Reverse())
		if gap := p.gap(dt.VIP, 2*timeout, heal); gap > 0 {
			p.t.Errorf("a gap of %v", gap)
		}
		p.ForgetOverlaps()
		p.expect(p.Owner(dt.VIP), 0, func() {})
		p.expect(p.owner, timeout/5, healStreams)
	})
}

func TestProbesAloneKeepOneOwner(t *testing.T) {
	bothWays(t, dt.LANFaults{}, func(p lanPair) {
		p.expect(p.owner, 0, func() { p.LAN.Set(dt.LANFaults{OnlyARP: true}); p.owner.CutFrom(p.standby) })
		p.expect(p.standby, 5*timeout/2, func() { p.owner.PowerOff() })
	})
}

func TestStandbyThatWouldMissALiveOwnerDoesNotTakeOver(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.LAN.Set(dt.LANFaults{Split: true})
		if tb := dt.Must[api.Tiebreak](p.standby, api.PathTiebreak, struct{}{}); tb.Ready {
			p.t.Errorf("%+v", tb)
		}
		p.expect(p.owner, 0, func() { p.owner.CutFrom(p.standby) })
	})
}

func TestInstanceThatFailsOnTheOwnerHasOneOwner(t *testing.T) {
	other := netip.MustParseAddr("192.0.2.111")
	file := func(priority int) string {
		return fmt.Sprintf("vrrp_instance DB {\n interface %s\n virtual_router_id 52\n priority %d\n track_interface {\n backend\n }\n"+
			" virtual_ipaddress {\n 192.0.2.111/24\n 192.0.2.112/24\n 192.0.2.113/24\n 192.0.2.114/24\n }\n}\n", dt.Link, priority) + dt.File(priority)
	}
	withFiles(t, dt.LANFaults{}, file(150), file(100), func(p lanPair) {
		p.expect(p.owner, 0, func() { p.owner.CutFrom(p.standby) })
		p.expect(p.standby, timeout/2, func() { p.owner.Tracked.Set("backend", false) })
		if got := p.Owner(other); got != p.standby {
			p.t.Errorf("%v answers for the instance that has failed on the owner", got)
		}
	})
}

func TestManyGroupsAreTakenOverAtOnce(t *testing.T) {
	file, last := "raft {\n ownership separate\n}\n", dt.VIP
	for i := range 6 {
		last = last.Next()
		file += fmt.Sprintf("vrrp_instance V%d {\n interface %s\n priority PRIORITY\n virtual_ipaddress {\n %v/24\n }\n}\n", i, dt.Link, last)
	}
	withFiles(t, dt.LANFaults{}, strings.ReplaceAll(file, "PRIORITY", "150"), strings.ReplaceAll(file, "PRIORITY", "100"), func(p lanPair) {
		p.owner.PowerOff()
		time.Sleep(timeout * 105 / 100)
		for addr := last; addr != dt.VIP; addr = addr.Prev() {
			if got := p.Owner(addr); got != p.standby {
				p.t.Errorf("%v answers for %v", got, addr)
			}
		}
	})
}

func TestOwnerOutlastsItsGatewayOnceThePeerIsGone(t *testing.T) {
	gatewayOff := dt.LANFaults{GatewayOff: true}
	for name, faults := range testutil.SampleNamed(map[string]func(p lanPair){
		"the standby has stopped":     func(p lanPair) { p.standby.Stop(); p.LAN.Set(gatewayOff) },
		"the standby has lost power":  func(p lanPair) { p.standby.PowerOff(); time.Sleep(3 * time.Second); p.LAN.Set(gatewayOff) },
		"only the daemons are cut":    func(p lanPair) { p.standby.CutFrom(p.owner); p.LAN.Set(gatewayOff) },
		"both knew that it is silent": func(p lanPair) { p.LAN.Set(gatewayOff); time.Sleep(65 * time.Second); p.standby.PowerOff() },
	}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				p.expect(p.owner, 0, func() { faults(p) })
				p.expect(p.owner, 0, func() { time.Sleep(10 * time.Second) })
			})
		})
	}
}

func TestOwnerThatLosesPeerAndGatewayAtOnceFallsSilent(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.expect(nil, time.Hour, func() { p.LAN.Set(dt.LANFaults{GatewayOff: true}); p.standby.PowerOff() })
		p.expect(p.owner, 5*timeout/2, p.set(dt.LANFaults{}))
	})
}

func TestGatewayThatLimitsARP(t *testing.T) {
	limited := dt.LANFaults{NoForwarding: true, ARPEvery: 200 * time.Millisecond}
	onLAN(t, limited, func(p lanPair) {
		p.awaitSetting("lan")
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestThirdMachineBlocksNothingAndIsNamed(t *testing.T) {
	onLAN(t, dt.LANFaults{Stranger: dt.VIP}, func(p lanPair) {
		if got := p.warnings(); !strings.Contains(got, "02:00:00:00:01:fd, which is neither node") {
			p.t.Errorf("warnings: %s", got)
		}
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestPairWithoutAGatewaySurvivesItsOwner(t *testing.T) {
	onLAN(t, dt.LANFaults{NoRoute: true}, func(p lanPair) {
		p.awaitSetting("lan gateway none")
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestFailedFirstTestIsRepeated(t *testing.T) {
	onLAN(t, dt.LANFaults{GatewayOff: true}, func(p lanPair) {
		time.Sleep(5 * time.Second)
		if got := p.warnings(); !strings.Contains(got, "does not answer") || strings.Contains(got, "tiebreak set lan") {
			p.t.Errorf("warnings: %s", got)
		}
		p.LAN.Set(dt.LANFaults{})
		p.awaitSetting("lan")
	})
}

func TestClusterThatShrinksKeepsItsSetting(t *testing.T) {
	for _, setting := range testutil.Sample("lan", "owner") {
		dt.Run(t, func(t *testing.T, w *dt.World) {
			all := w.Start(dt.File(150), dt.File(100))
			dt.Must[api.Tiebreak](all[0], api.PathTiebreakSet, api.TiebreakRequest{Setting: setting})
			third := w.Add(dt.File(50))
			if err := third.Join(all[0], dt.JoinOptions{}); err != nil {
				t.Fatal(err)
			}
			third.Start()
			w.AwaitVoters(all[0], all[1], third)
			time.Sleep(5 * time.Second)
			dt.Must[struct{}](third, api.PathLeave, api.LeaveRequest{})
			time.Sleep(10 * time.Second)
			if tb := all[0].Status().Tiebreak; tb == nil || tb.Setting != setting || tb.Pending {
				t.Errorf("%+v, want %s", tb, setting)
			}
		})
	}
}

func TestThreeNodesThatShrinkGetTheDefault(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(dt.File(150), dt.File(100), dt.File(50))
		dt.Must[struct{}](all[2], api.PathLeave, api.LeaveRequest{})
		lanPair{w, t, all[0], all[1]}.awaitSetting("lan")
	})
}

func TestOwnerWithoutItsGatewayHandsOver(t *testing.T) {
	for name, daemonsCut := range testutil.SampleNamed(map[string]bool{"with heartbeats": false, "without": true}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				if daemonsCut {
					p.owner.CutFrom(p.standby)
				}
				p.LAN.Set(dt.LANFaults{GatewayOff: true})
				time.Sleep(70 * time.Second)
				p.expect(p.owner, 0, func() {})
				p.LAN.Set(dt.LANFaults{GatewayIgnores: p.owner})
				p.AwaitOwner(dt.VIP, p.standby)
				p.expect(p.standby, 0, func() {})
			})
		})
	}
}

func TestARPStaysWithinTheBudget(t *testing.T) {
	const burst = 5 // announcements
	for name, fault := range testutil.SampleNamed(map[string]func(p lanPair){
		"the owner dies":      func(p lanPair) { p.owner.PowerOff() },
		"the standby dies":    func(p lanPair) { p.standby.PowerOff() },
		"the daemons are cut": func(p lanPair) { p.owner.CutFrom(p.standby) },
		"the same, only ARP":  func(p lanPair) { p.LAN.Set(dt.LANFaults{OnlyARP: true}); p.owner.CutFrom(p.standby) },
		"the gateway is away": func(p lanPair) { p.LAN.Set(dt.LANFaults{GatewayOff: true}); p.owner.Isolate() },
		"the tests are repeated": func(p lanPair) {
			p.LAN.Set(dt.LANFaults{GatewayOff: true, Split: true})
			dt.Must[api.Tiebreak](p.owner, api.PathTiebreak, struct{}{})
		},
	}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{NoForwarding: true}, func(p lanPair) {
				fault(p)
				time.Sleep(20 * time.Second)
				for _, m := range p.Machines {
					sent := p.LAN.Requests(m)
					for i, at := range sent {
						within := func(d time.Duration) (n int) {
							for ; i+n < len(sent) && sent[i+n].Sub(at) < d; n++ {
							}
							return n
						}
						if within(time.Second)+burst > 15 || within(6*time.Second)-within(3*time.Second) > 15 && within(3*time.Second) > 15 {
							p.t.Fatalf("%v sends %d requests in a second, and %d in six", m, within(time.Second), within(6*time.Second))
						}
					}
				}
			})
		})
	}
}

// The peer's advertisements and its heartbeats both show that it is back.
func TestReturnOfThePeerAddsNoFrameToABurst(t *testing.T) {
	const burst = 5
	bothWays(t, dt.LANFaults{}, func(p lanPair) {
		heal := p.standby.Isolate()
		time.Sleep(20 * time.Second)
		p.owner.Events()
		heal()
		var sent []time.Time
		for range 5000 {
			time.Sleep(time.Millisecond)
			for _, e := range p.owner.Events() {
				if strings.HasPrefix(e, "announce") {
					sent = append(sent, time.Now())
				}
			}
		}
		if len(sent) < burst {
			p.t.Errorf("the owner sends %d announcements, want a burst", len(sent))
		}
		for i := burst; i < len(sent); i++ {
			if within := sent[i].Sub(sent[i-burst]); within < time.Second {
				p.t.Fatalf("the owner sends %d announcements within %v", burst+1, within)
			}
		}
	})
}

func TestIdlePairSendsOnlyItsTests(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.LAN.Requests(p.owner)
		time.Sleep(time.Minute + time.Second)
		if n := len(p.LAN.Requests(p.owner)); n == 0 || n > 3 {
			p.t.Errorf("%d ARP requests in a minute", n)
		}
	})
}
