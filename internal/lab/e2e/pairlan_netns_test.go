package e2e

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestPairLANSurvivesEitherLoss: init and join on a LAN with a gateway give a pair that survives the loss of either node.
func TestPairLANSurvivesEitherLoss(t *testing.T) {
	p := newPair(t, pairSetup{vips: twoGroups, gateway: true})
	p.form("lan")
	if out := run(t, p.b, "status", "--verbose"); !strings.HasPrefix(out, "healthy") || !strings.Contains(out, "both nodes can answer if") {
		t.Errorf("status printed:\n%s", out)
	}
	var unblock func()
	p.undisturbed(p.a, func() { unblock = p.blockPort() })
	p.undisturbed(p.a, unblock)
	p.settled("lan", p.a)

	must(t, p.a.Kill())
	p.serves(p.b)
	if st := p.warns(p.b, "has not responded for"); st.Health.State != api.Degraded {
		t.Errorf("health of a stand-in: %s", st.Health)
	}
	// A stand-in that restarts cannot apply its log, and must serve all the same.
	p.stop(p.b)
	must(t, p.b.Start())
	p.serves(p.b)
	p.await(p.b, "the hooks' state", func(api.Status) bool { return strings.Contains(p.b.Daemon().Output(), "(VI_2) Entering MASTER STATE") })
	must(t, p.a.Start())
	p.settled("lan", p.a)

	p.stop(p.a)
	p.undisturbed(p.b, func() {})
}

// TestPairLANStandInStays: the returning holder leads first, and must pass the leadership to the
// stand-in without a move of the addresses.
func TestPairLANStandInStays(t *testing.T) {
	p := newPair(t, pairSetup{vips: []netip.Addr{netip.MustParseAddr("fd00:99::100")}, gateway: true, instance: "nopreempt"})
	p.form("lan")
	must(t, p.Lab.Isolate(p.a.Host))
	p.serves(p.b)
	p.undisturbed(p.b, func() {
		must(t, p.Lab.Heal())
		p.settled("lan", p.b)
	})
	moves := get[[]api.Move](t)(p.a.History(t.Context()))
	if !slices.ContainsFunc(moves, func(m api.Move) bool { return m.To == p.b.Name && strings.HasPrefix(m.Reason, "stand-in") }) {
		t.Errorf("the history lacks the takeover: %+v", moves)
	}
}

// TestPairLANTwoOwnersEndWhenARPPassesAgain: isolated ports and a gateway that does not forward give the two owners that
// the documentation admits. One yields as soon as frames pass again, even while the daemons still cannot talk.
func TestPairLANTwoOwnersEndWhenARPPassesAgain(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, unjudged: true})
	p.form("lan")
	owners := func(want int) {
		t.Helper()
		p.await(p.a, "the number of owners", func(api.Status) bool { return len(get[[]string](t)(p.Lab.Owners(vip4))) == want })
	}
	unblock := p.blockPort()
	must(t, p.Lab.CutBoth(p.a.Host, p.b.Host))
	owners(2)
	must(t, p.Lab.Heal())
	owners(1)
	unblock()
	p.settled("lan", p.a)
}

// TestPairLANKeepsOneOwnerOnIsolatedPorts: nodes that hear each other only through a router keep one owner, and
// the standby still replaces a dead one.
func TestPairLANKeepsOneOwnerOnIsolatedPorts(t *testing.T) {
	t.Parallel()
	for _, addr := range []netip.Addr{vip4, netip.MustParseAddr("fd00:99::100")} {
		t.Run(addr.String(), func(t *testing.T) {
			p := newPair(t, pairSetup{vips: []netip.Addr{addr}, gateway: true, forwards: true})
			p.form("lan")
			if out := run(t, p.b, "tiebreak", "show"); !strings.Contains(out, "even through the gateway") {
				t.Errorf("tiebreak show printed:\n%s", out)
			}
			p.undisturbed(p.a, func() { must(t, p.Lab.Cut(p.a.Host, p.b.Host)) })
			p.undisturbed(p.a, func() { must(t, p.Lab.CutBoth(p.a.Host, p.b.Host)) })
			must(t, p.a.Kill())
			p.serves(p.b)
		})
	}
}

// TestPairLANKeepsOneOwnerInOneWayLoss: advertisements keep one owner, even if the gateway does not forward.
func TestPairLANKeepsOneOwnerInOneWayLoss(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	p.undisturbed(p.a, func() { must(t, p.Lab.Cut(p.b.Host, p.a.Host)) })
	must(t, p.Lab.Heal())
	p.settled("lan", p.a)
	must(t, p.Lab.Cut(p.a.Host, p.b.Host))
	p.serves(p.b)
	p.undisturbed(p.b, func() {})
}

// TestPairWithoutAGatewaySurvivesItsOwner: routers with a virtual MAC address get lan without an arbiter.
func TestPairWithoutAGatewaySurvivesItsOwner(t *testing.T) {
	p := newPair(t, pairSetup{instance: "use_vmac"})
	p.form("lan")
	if out := run(t, p.b, "status", "--verbose"); !strings.Contains(out, "lan gateway none") || !strings.Contains(out, "as with VRRP") {
		t.Errorf("status printed:\n%s", out)
	}
	p.undisturbed(p.a, func() { p.blockPort() })
	must(t, p.a.Kill())
	p.serves(p.b)
}

// TestPairMovesWhenTheOwnersPortStopsForwarding: heartbeats on a cable of their own do not keep the addresses
// on an owner that no client reaches.
func TestPairMovesWhenTheOwnersPortStopsForwarding(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, cable: true})
	p.form("lan")
	must(t, p.Lab.Isolate(p.a.Host, netlab.Front))
	p.serves(p.b)
	run(t, p.b, "tiebreak", "show") // the failed test must not keep the standby from standing in
	p.undisturbed(p.b, func() { must(t, p.a.Kill()) })
}

// TestPairMovesWhenTheOwnerLosesOneOfTwoLANs: the heartbeats use the LAN that is lost, so no hand-over is possible.
func TestPairMovesWhenTheOwnerLosesOneOfTwoLANs(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"lan", "register"} {
		t.Run(mode, func(t *testing.T) {
			p := newPair(t, pairSetup{gateway: true, cable: true})
			second := p.a.Host.Addr4(netlab.Peer).As4()
			second[3] = 100
			for i, n := range p.Nodes {
				instance := strings.Replace(pairInstance(2, i, "", netip.AddrFrom4(second)), "eth0", "eth1", 1)
				p.edit(n, "vrrp_instance", instance+"vrrp_instance")
			}
			if mode == "register" {
				needRegisterDriver(t)
				p.addToRaft(p.a, "tiebreak "+p.fileRegister())
			}
			p.form(mode)
			must(t, p.Lab.LinkDown(p.a.Host, netlab.Peer))
			p.serves(p.b)
			p.await(p.b, "the address on the second LAN", func(api.Status) bool {
				return strings.Contains(exec1(t, p.b.Host, "ip", "address", "show", "eth1"), netip.AddrFrom4(second).String())
			})
		})
	}
}

// TestPairLANStandbyWaitsWhileARPIsBlocked: a standby that hears neither the answers nor the advertisements of a live
// owner must not take over.
func TestPairLANStandbyWaitsWhileARPIsBlocked(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	exec1(t, p.a.Host, "nft", "table arp deaf { chain in { type filter hook input priority 0; ether saddr "+p.b.Host.MAC(netlab.Front).String()+" arp saddr ip 0.0.0.0 drop; }; }")
	exec1(t, p.a.Host, "nft", "table netdev mute { chain out { type filter hook egress device eth0 priority 0; ether type 0x88b5 drop; ip protocol 112 drop; }; }")
	run(t, p.b, "tiebreak", "show")
	if st := p.warns(p.a, "does not pass between the nodes"); st.Health.State != api.Degraded {
		t.Errorf("health: %s", st.Health)
	}
	p.undisturbed(p.a, func() {
		p.blockPort()
		time.Sleep(pairTimeout)
	})
}

// TestPairLANReplacesItsOwnerWithoutAGap: two commands replace the dead holder of the third vote.
func TestPairLANReplacesItsOwnerWithoutAGap(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, instance: "nopreempt"})
	p.form("lan")
	must(t, p.a.Kill())
	p.serves(p.b)
	p.undisturbed(p.b, func() {
		p.joinNew(p.a, p.b, "--replace")
		p.settled("lan", p.b)
	})
	must(t, p.b.Kill())
	p.serves(p.a)
}

// TestLoneNodeStartsWithoutItsListenAddress: a network manager configures a back-to-back cable only
// while the peer is switched on. The node serves without that address, and finds its peer when it appears.
func TestLoneNodeStartsWithoutItsListenAddress(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, cable: true})
	for _, n := range p.Nodes {
		p.addToRaft(n, "listen "+n.Host.Addr4(netlab.Peer).String()+":7355")
	}
	p.form("lan")
	must(t, p.a.Kill())
	p.serves(p.b)
	p.stop(p.b)
	own := p.b.Host.Addr4(netlab.Peer).String() + "/24"
	exec1(t, p.b.Host, "ip", "address", "del", own, "dev", "eth1")
	must(t, p.b.Start())
	p.serves(p.b)
	if !strings.Contains(p.b.Daemon().Output(), "no interface has the listen address") {
		t.Errorf("the log does not name the missing address:\n%s", p.b.Daemon().Output())
	}

	exec1(t, p.b.Host, "ip", "address", "add", own, "dev", "eth1")
	must(t, p.a.Start())
	p.settled("lan", p.a)
}
