package tiebreak_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/wait"
)

// withoutGap runs an operator's steps, and fails unless one machine answers at every millisecond of
// them and of the next seconds.
func (p lanPair) withoutGap(on *dt.Machine, steps func()) {
	p.t.Helper()
	var missed int
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(p.t.Context())
	defer cancel()
	watching.Go(func() {
		for wait.Sleep(ctx, time.Millisecond) == nil {
			if p.Owner(dt.VIP) != on {
				missed++
			}
		}
	})
	steps()
	time.Sleep(3 * time.Second)
	cancel()
	if watching.Wait(); missed > 0 {
		p.t.Fatalf("%s did not answer for %d ms", on.Name, missed)
	}
}

// replacementOf returns a new machine with the name of a dead one.
func (p lanPair) replacementOf(dead *dt.Machine, file string) *dt.Machine {
	m := p.Add(file)
	m.Name = dead.Name
	return m
}

func TestEitherDeadMachineIsReplacedWithoutAGap(t *testing.T) {
	const second = "vrrp_instance B {\n interface " + dt.Link + "\n virtual_ipaddress { 192.0.2.101/24 }\n}\nraft {\n ownership separate\n}\n"
	for name, more := range testutil.SampleNamed(map[string]string{"one group": "", "two groups": second}) {
		for _, role := range testutil.Sample("owner", "standby") {
			t.Run(name+", the "+role, func(t *testing.T) {
				withFiles(t, dt.LANFaults{}, dt.File(150)+more, dt.File(100)+more, func(p lanPair) {
					p.AwaitHealthy(p.owner, p.standby)
					dead, survivor := p.owner, p.standby
					if role == "standby" {
						dead, survivor = survivor, dead
					}
					dead.PowerOff()
					time.Sleep(5 * time.Second)
					next := p.replacementOf(dead, dt.File(50)+more)
					p.withoutGap(survivor, func() {
						if err := next.Join(survivor, dt.JoinOptions{Replace: true}); err != nil {
							p.t.Fatal(err)
						}
						next.Start()
						p.AwaitHealthy(survivor, next)
					})
					survivor.PowerOff()
					p.AwaitOwner(dt.VIP, next)
					if more != "" {
						p.AwaitOwner(netip.MustParseAddr("192.0.2.101"), next)
					}
				})
			})
		}
	}
}

func TestRemovedOwnerThatComesBackOwnsNothing(t *testing.T) {
	bothWays(t, dt.LANFaults{}, func(p lanPair) {
		on := p.owner.PowerOff()
		time.Sleep(time.Second)
		p.withoutGap(p.standby, func() {
			dt.Must[api.Done](p.standby, api.PathRemove, api.NodeRequest{Node: p.owner.Name, Force: true})
			on()
		})
		if st := p.standby.Status(); len(st.Nodes) != 1 || len(st.Findings) > 0 {
			p.t.Fatalf("nodes %+v, findings %+v", st.Nodes, st.Findings)
		}
	})
}

func TestOwnerBehindAFirewallIsNotReplaced(t *testing.T) {
	for name, faults := range testutil.SampleNamed(map[string]dt.LANFaults{"it advertises": {}, "it only answers ARP": {OnlyARP: true}}) {
		t.Run(name, func(t *testing.T) {
			onLAN(t, faults, func(p lanPair) {
				p.owner.CutFrom(p.standby)
				time.Sleep(5 * time.Second)
				p.withoutGap(p.owner, func() {
					_, removal := dt.Call[api.Done](p.standby, api.PathRemove, api.NodeRequest{Node: p.owner.Name, Force: true})
					join := p.replacementOf(p.owner, dt.File(50)).Join(p.standby, dt.JoinOptions{Replace: true})
					for _, err := range []error{removal, join} {
						if err == nil || !strings.Contains(err.Error(), "is not gone") {
							p.t.Fatalf("got %v, want a refusal because the owner is not gone", err)
						}
					}
				})
				if holder := p.standby.Status().Tiebreak.Holder; holder != p.owner.Name {
					p.t.Fatalf("%s holds the third vote", holder)
				}
			})
		})
	}
}

func TestStandInTakesNoVoteForAJoinThatReplacesNobody(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.owner.PowerOff()
		time.Sleep(5 * time.Second)
		expired := dt.Must[api.Token](p.standby, api.PathToken, api.TokenRequest{TTL: time.Second, Uses: 1}).Text
		time.Sleep(2 * time.Second)
		for _, err := range []error{
			p.replacementOf(p.owner, dt.File(50)).Join(p.standby, dt.JoinOptions{Replace: true, Token: expired}),
			p.replacementOf(p.owner, dt.File(50)).Join(p.standby, dt.JoinOptions{}),
			p.Add(dt.File(50)).Join(p.standby, dt.JoinOptions{Replace: true}),
		} {
			if holder := p.standby.Status().Tiebreak.Holder; err == nil || holder != p.owner.Name {
				p.t.Fatalf("the join returned %v, and %s holds the third vote", err, holder)
			}
		}
	})
}

func TestDrainedSurvivorCanBeUndrained(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		dt.Must[api.Done](p.owner, api.PathDrain, api.DrainRequest{Node: p.standby.Name, Drained: true})
		time.Sleep(time.Second)
		on := p.owner.PowerOff()
		if time.Sleep(5 * time.Second); p.Owner(dt.VIP) != nil {
			p.t.Fatal("the drained node serves")
		}
		p.expect(p.standby, 2*timeout, func() { dt.Must[api.Done](p.standby, api.PathDrain, api.DrainRequest{Node: p.standby.Name}) })
		on()
		p.AwaitHealthy(p.owner, p.standby)
		// The undrain is committed, and a later drain counts again.
		dt.Must[api.Done](p.owner, api.PathDrain, api.DrainRequest{Node: p.standby.Name, Drained: true})
		p.Await(dt.Patience, func() error {
			if text := p.warnings(); !strings.Contains(text, p.standby.Name+" is drained") {
				return fmt.Errorf("warnings: %s", text)
			}
			return nil
		})
	})
}

// The undrain waits for its commit, and must not undo a later drain.
func TestDrainOfAnUndrainedSurvivorLasts(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		drain := api.DrainRequest{Node: p.owner.Name, Drained: true, Force: true}
		p.standby.Stop()
		time.Sleep(5 * time.Second)
		for _, request := range []api.DrainRequest{drain, {Node: p.owner.Name}, drain} {
			dt.Must[api.Done](p.owner, api.PathDrain, request)
		}
		if time.Sleep(5 * time.Second); p.Owner(dt.VIP) != nil {
			p.t.Error("the drained node serves")
		}
	})
}

func TestSurvivorWithoutAGatewayServesOnceItsPeerIsRemoved(t *testing.T) {
	for _, role := range testutil.Sample("owner", "standby") {
		t.Run("the "+role+" dies", func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				dead, survivor := p.owner, p.standby
				if role == "standby" {
					dead, survivor = survivor, dead
				}
				dead.PowerOff()
				p.LAN.Set(dt.LANFaults{GatewayOff: true})
				time.Sleep(5 * time.Second)
				dt.Must[api.Done](survivor, api.PathRemove, api.NodeRequest{Node: dead.Name, Force: true})
				p.AwaitOwner(dt.VIP, survivor)
			})
		})
	}
}

func TestPairWithAStoredOwnerIsTestedAgainAndKeepsIt(t *testing.T) {
	for advice, faults := range testutil.SampleNamed(map[string]dt.LANFaults{
		"run: raftvip tiebreak set lan":              {},
		"run: raftvip tiebreak set lan gateway none": {NoRoute: true},
		"name a register":                            {Split: true},
	}) {
		t.Run(advice, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				p.AwaitHealthy(p.owner, p.standby)
				p.LAN.Set(faults)
				dt.Must[api.Tiebreak](p.owner, api.PathTiebreakSet, api.TiebreakRequest{Setting: "owner"})
				time.Sleep(30 * time.Second)
				if got := p.standby.Status().Tiebreak; got.Setting != "owner" || !strings.Contains(got.Problems[0].Fix.String(), advice) ||
					strings.Contains(got.Problems[0].Fix.String(), "passes its test") == faults.Split {
					p.t.Fatalf("%+v", got)
				}
			})
		})
	}
}

// The groups find each other again one by one. A group that is still served without the peer would lose
// both its lease from the LAN and its third voter.
func TestTiebreakChangeRightAfterACutLeavesNoGap(t *testing.T) {
	second := func(priority int) string {
		return fmt.Sprintf("vrrp_instance B {\n interface %s\n priority %d\n virtual_ipaddress { 192.0.2.101/24 }\n}\nraft {\n ownership separate\n}\n", dt.Link, priority)
	}
	for _, ms := range testutil.Sample(2600, 3200, 3800, 4400) {
		cut := time.Duration(ms) * time.Millisecond
		t.Run(cut.String(), func(t *testing.T) {
			withFiles(t, dt.LANFaults{}, dt.File(150)+second(100), dt.File(100)+second(150), func(p lanPair) {
				p.AwaitHealthy(p.owner, p.standby)
				heal := p.owner.CutFrom(p.standby)
				time.Sleep(cut)
				p.LongestGap()
				heal()
				dt.Must[api.Tiebreak](p.owner, api.PathTiebreakSet, api.TiebreakRequest{Setting: "lan gateway none"})
				time.Sleep(3 * time.Second)
				if gap := p.LongestGap(); gap > timeout/10 { // a hand-over takes a few milliseconds
					p.t.Errorf("an address was silent for %v", gap)
				}
			})
		})
	}
}
