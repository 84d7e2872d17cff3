//go:build nightly

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestPairNoticesABlockedPortOnItsSecondLAN: heartbeats and advertisements on the first LAN excuse nothing.
func TestPairNoticesABlockedPortOnItsSecondLAN(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, cable: true})
	second := p.b.Host.Addr4(netlab.Peer).Next().Next()
	for i, n := range p.Nodes {
		p.edit(n, n.Host.Addr4(netlab.Peer).String(), n.Host.Addr4(netlab.Front).String())
		p.edit(n, "vrrp_instance", strings.Replace(pairInstance(2, i, "", second), "eth0", "eth1", 1)+"vrrp_instance")
	}
	p.form("lan")
	for _, blocked := range p.Nodes {
		must(t, p.Lab.Isolate(blocked.Host, netlab.Peer))
		began := time.Now()
		p.warns(p.a, "eth1")
		p.warns(p.b, "eth1")
		t.Logf("after %v:\n%s", time.Since(began), run(t, p.a, "tiebreak", "show"))
		must(t, p.Lab.Heal())
		p.settled("lan", p.a)
	}
}

// TestLoneNodeServesWithoutItsGatewayWhenTold: the hint of status works, and outlasts a restart.
func TestLoneNodeServesWithoutItsGatewayWhenTold(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	must(t, p.Lab.Isolate(p.Lab.Client(0)))
	must(t, p.a.Kill())
	p.warns(p.b, "raftvip tiebreak set lan gateway none")
	t.Log(run(t, p.b, "tiebreak", "set", "lan", "gateway", "none"))
	p.serves(p.b)
	p.stop(p.b)
	must(t, p.b.Start())
	p.serves(p.b)
	t.Log(run(t, p.b, "tiebreak", "set", "lan"))
	p.warns(p.b, "cannot take over")
}

// TestDoctorNamesAGatewayThatIsAGuest: the first node is a hypervisor, whose bridge has the router on a port.
func TestDoctorNamesAGatewayThatIsAGuest(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, unjudged: true})
	router, host := p.Lab.Client(0), p.a.Host
	exec1(t, host, "sh", "-ec", `ip link set eth0 down; ip address flush dev eth0; ip link set eth0 name uplink
		ip link add eth0 address `+host.MAC(netlab.Front).String()+` type bridge
		ip link add guest type veth peer name lan netns `+router.Namespace()+`
		for port in uplink guest; do ip link set $port master eth0 up; done
		ip link set eth0 up; ip address add `+host.Addr4(netlab.Front).String()+`/24 dev eth0`)
	exec1(t, router, "sh", "-ec", "ip link set eth0 down; ip link set lan up; ip address add "+router.Addr4(netlab.Front).String()+"/24 dev lan")
	p.routeVia(p.a, router)
	p.form("lan")
	for _, n := range p.Nodes {
		if out := run(t, n, "doctor"); !strings.Contains(out, "is a guest of "+p.a.Name) || strings.Contains(out, "is a guest of "+p.b.Name) {
			t.Errorf("doctor on %s printed:\n%s", n.Name, out)
		}
	}
}

// TestAutoTimeoutTellsAPauseFromAPulledCable: both silence the standby for as long.
func TestAutoTimeoutTellsAPauseFromAPulledCable(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	for _, n := range p.Nodes {
		p.edit(n, "heartbeat_timeout 1s", "heartbeat_timeout auto")
	}
	p.form("lan")
	twice := func(begin, end func() error) {
		for range 2 {
			must(t, begin())
			time.Sleep(1500 * time.Millisecond)
			must(t, end())
			time.Sleep(3 * time.Second)
		}
	}
	twice(func() error { return p.Lab.LinkDown(p.b.Host) }, func() error { return p.Lab.LinkUp(p.b.Host) })
	if c := get[api.Status](t)(p.a.Status(t.Context())).Cluster; c.Heartbeat.LongestPause > 1 {
		t.Errorf("a pulled cable counts as a pause: %+v", c.Heartbeat)
	}
	twice(p.b.Daemon().Stop, p.b.Daemon().Cont)
	p.await(p.a, "the longest timeout", func(st api.Status) bool { return st.Cluster.HeartbeatTimeout == 2.4 })
}
