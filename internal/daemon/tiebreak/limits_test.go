package tiebreak_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func atTimeout(t *testing.T, h time.Duration, faults dt.LANFaults, test func(p lanPair)) {
	raft := fmt.Sprintf("raft {\n heartbeat_timeout %v\n}\n", h)
	withFiles(t, faults, raft+dt.File(150), raft+dt.File(100), test)
}

func TestAllSilenceAfterALossFitsIntoEachTimeout(t *testing.T) {
	for _, h := range testutil.Sample(30*time.Millisecond, 100*time.Millisecond, 200*time.Millisecond, time.Second) {
		t.Run(h.String(), func(t *testing.T) {
			atTimeout(t, h, dt.LANFaults{NoForwarding: true}, func(p lanPair) {
				var boot func()
				p.expect(p.owner, 0, func() { boot = p.standby.PowerOff() })
				boot()
				p.AwaitHealthy(p.owner, p.standby)
				if promise := p.owner.Status().Tiebreak.Promise; strings.Contains(promise, "times a second") != (h < timeout) {
					p.t.Errorf("the promise: %s", promise)
				}
				p.expect(p.standby, h*105/100, func() { p.owner.PowerOff() })
			})
		})
	}
}

func TestGatewayThatIsTooSlowForTheTimeoutCostsOnlyTheWaitForThePeer(t *testing.T) {
	atTimeout(t, 100*time.Millisecond, dt.LANFaults{ARPEvery: 200 * time.Millisecond}, func(p lanPair) {
		p.awaitSetting("lan")
		p.expect(p.standby, 2500*time.Millisecond, func() { p.owner.PowerOff() })
		p.expect(p.standby, 0, func() {})
	})
}

func TestHolderDoesNotRemoveAStandbyThatRuns(t *testing.T) {
	for name, faults := range testutil.SampleNamed(map[string]dt.LANFaults{"it advertises": {}, "it only probes": {OnlyARP: true}}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, faults, func(p lanPair) {
				p.owner.CutFrom(p.standby)
				time.Sleep(5 * time.Second)
				remove := func(force bool) error {
					_, err := dt.Call[api.Done](p.owner, api.PathRemove, api.NodeRequest{Node: p.standby.Name, Force: force})
					return err
				}
				for _, err := range []error{remove(false), remove(true), p.replacementOf(p.standby, dt.File(50)).Join(p.owner, dt.JoinOptions{Replace: true})} {
					if err == nil || !strings.Contains(err.Error(), "is not gone") {
						p.t.Fatalf("got %v, want a refusal because the standby is not gone", err)
					}
				}
				p.standby.PowerOff()
				if err := remove(true); err != nil {
					p.t.Error(err)
				}
			})
		})
	}
}

func TestLoneNodeCanDoWithoutItsGateway(t *testing.T) {
	const none = "lan gateway none"
	for way, set := range testutil.SampleNamed(map[string]func(lanPair, *dt.Machine, string){
		"command": func(_ lanPair, m *dt.Machine, setting string) {
			dt.Must[api.Tiebreak](m, api.PathTiebreakSet, api.TiebreakRequest{Setting: setting})
		},
		"file": func(p lanPair, m *dt.Machine, setting string) {
			if _, err := m.Reload("raft {\n tiebreak " + setting + "\n}\n" + dt.File(120)); err != nil {
				p.t.Fatal(err)
			}
		},
	}) {
		for _, role := range testutil.Sample("owner", "standby") {
			t.Run(way+", the "+role+" dies", func(t *testing.T) {
				onLAN(t, dt.LANFaults{}, func(p lanPair) {
					dead, lone := p.owner, p.standby
					if role == "standby" {
						dead, lone = lone, dead
					}
					boot := dead.PowerOff()
					p.expect(nil, time.Hour, p.set(dt.LANFaults{GatewayOff: true}))
					if hint := lone.Status().Tiebreak.Problems[0].Fix.String(); !strings.HasSuffix(hint, ": raftvip tiebreak set "+none) {
						p.t.Errorf("the hint: %s", hint)
					}
					p.expect(lone, 2*timeout, func() { set(p, lone, none) })
					p.expect(nil, time.Hour, func() { set(p, lone, "lan") })
					p.expect(lone, 3*timeout, func() { set(p, lone, none) })
					p.LAN.Set(dt.LANFaults{GatewayOff: true, NoRoute: true})
					p.expect(lone, 3*time.Second, lone.PowerOff())
					p.LongestGap()
					p.LAN.Set(dt.LANFaults{})
					boot()
					p.awaitSetting(none)
					set(p, lone, "lan")
					time.Sleep(10 * time.Second)
					p.awaitSetting("lan")
					if gap := p.LongestGap(); gap > timeout/10 {
						p.t.Errorf("a gap of %v after the peer's return", gap)
					}
				})
			})
		}
	}
}

func TestNodeThatBootsWithoutARouteIsToldTheWayOut(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.owner.PowerOff()
		p.LAN.Set(dt.LANFaults{GatewayOff: true, NoRoute: true})
		p.expect(nil, time.Hour, p.standby.PowerOff())
		if got := p.warnings(); !strings.Contains(got, "raftvip tiebreak set lan gateway none") {
			p.t.Errorf("warnings: %s", got)
		}
		p.expect(p.standby, 0, func() {
			dt.Must[api.Tiebreak](p.standby, api.PathTiebreakSet, api.TiebreakRequest{Setting: "lan gateway none"})
		})
	})
}

func TestPairWithoutATiebreakerCanSetLAN(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		for _, setting := range []string{"off", "lan"} {
			dt.Must[api.Tiebreak](p.owner, api.PathTiebreakSet, api.TiebreakRequest{Setting: setting})
			time.Sleep(5 * time.Second)
		}
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestStandbyIsRemovedJustAfterItsStop(t *testing.T) {
	for _, after := range testutil.Sample(0, timeout) {
		onLAN(t, dt.LANFaults{}, func(p lanPair) {
			p.LongestGap()
			p.standby.Stop()
			time.Sleep(after)
			dt.Must[api.Done](p.owner, api.PathRemove, api.NodeRequest{Node: p.standby.Name})
			time.Sleep(time.Second)
			if gap := p.LongestGap(); gap > 0 {
				p.t.Errorf("a gap of %v", gap)
			}
		})
	}
}
