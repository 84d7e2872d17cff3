package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// noFailure is an expectation's "more" for a state that our own guides lead to.
func noFailure(r doctor.Report) string {
	if r.Count(doctor.Fail) > 0 {
		return "a check has failed"
	}
	return ""
}

// TestDoctorBeforeTheFirstJoin: a closed port is found on the first node and from the second.
func TestDoctorBeforeTheFirstJoin(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	first, second := c.Nodes[0], c.Nodes[1]
	c.Nodes = c.Nodes[:1]
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	member := first.Host.Addr4(netlab.Front).String()
	finds := func(code int, text string) {
		t.Helper()
		if r := get[Result](t)(second.Run(t.Context(), "doctor", member)); r.Code != code || !strings.Contains(r.Stdout, text) {
			t.Errorf("want exit code %d and %q: %v", code, text, r)
		}
	}
	// A rule for the future peer only must not pass for a closed port.
	unblock := block(t, first, fmt.Sprintf("ip saddr %v accept", second.Host.Addr4(netlab.Front)), "tcp dport 7355 drop")
	says(t, first, expectation{more: noFailure})
	finds(0, "works from here to "+member)
	unblock()

	block(t, first, "tcp dport 7355 drop")
	says(t, first, expectation{findings: []doctor.Finding{
		{Check: doctor.CheckFirewall, Node: first.Name, Result: doctor.Fail, Seen: "TCP port 7355 coming in on eth0 is dropped"},
	}})
	finds(1, "allows TCP port 7355")
}

// TestDoctorWhileTheDaemonWaits: a daemon that cannot start yet does not stop doctor.
func TestDoctorWhileTheDaemonWaits(t *testing.T) {
	n := newCluster(t, setup{nodes: 1, unprobed: true}).Nodes[0]
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("raft {\nnode_id %s\npeers %v\nsecret_file %s/missing\n}\n", n.Name, n.Host.Addr4(netlab.Front), n.Dir)))
	must(t, n.Start())
	begins(t, n, 3, "RAFTVIP UNKNOWN - unknown: this node cannot tell who serves: this node is not in a cluster", "status", "--check")
	says(t, n, expectation{findings: []doctor.Finding{
		{Check: doctor.CheckDaemon, Node: n.Name, Result: doctor.Fail, Seen: "cannot start yet"},
		{Check: doctor.CheckConfig, Node: n.Name, Result: doctor.Fail, Seen: "missing"},
	}})
}

// TestDoctorAvoidsFalseDiagnoses: a virtual MAC address is no fault, a traffic shaper hears of the
// clsact guard, and a frozen daemon is no firewall.
func TestDoctorAvoidsFalseDiagnoses(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	for _, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(
			"raft {\nguard bpf-clsact\nheartbeat_timeout 2s\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 51\nuse_vmac\nvirtual_ipaddress {\n%v/24\n}\n}\n", vip4)))
	}
	must(t, c.Found(bounded(t, time.Minute)))
	o := owner(t, c, nil)
	begins(t, o, 0, "healthy", "status")
	says(t, o, expectation{more: func(r doctor.Report) string {
		if bad := wrong(r); len(bad) > 0 {
			return fmt.Sprintf("nothing is wrong, but it says %+v", bad)
		}
		return ""
	}})

	frozen := c.Others(o)[0]
	must(t, frozen.Daemon().Stop())
	exec1(t, o.Host, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "1gbit", "burst", "1m", "limit", "1m")
	says(t, o, expectation{findings: []doctor.Finding{
		{Check: doctor.CheckGuard, Node: o.Name, Interface: "eth0", Result: doctor.Warn, Seen: "ingress qdisc"},
		{Check: doctor.CheckTCP, Node: o.Name, Peer: frozen.Name, Result: doctor.Fail, Seen: "TCP connects"},
	}, more: func(r doctor.Report) string {
		if text := fmt.Sprint(wrong(r)); strings.Contains(text, "firewall") {
			return text
		}
		return ""
	}})
}
