package verdict

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

var address = api.Address{Prefix: netip.MustParsePrefix("192.0.2.10/24"), Instance: "web", State: "present"}

// healthy is two load balancers and a witness, as the owner lb1 sees them.
func healthy() api.Status {
	node := func(name string) api.Node {
		term := check.Term{Kind: check.KindScript, Name: "chk", Weight: 2, Known: true, OK: true}
		return api.Node{Name: name, Role: "voter", Alive: true, Checks: []check.InstanceReport{{Name: "web", Terms: []check.Term{term}}}}
	}
	return api.Status{
		Node:    api.Self{Name: "lb1"},
		Cluster: api.Cluster{Leader: "lb1", Voters: 3, Reachable: 3, Tolerates: new(1)},
		Nodes:   []api.Node{node("lb1"), node("lb2"), {Name: "w", Role: "witness", Alive: true}},
		Groups: []api.Group{{
			Name: "default", Owner: "lb1", State: "owner", Why: "WHY", Addresses: []api.Address{address},
			Nodes: []api.GroupNode{{Name: "lb1", Eligible: true}, {Name: "lb2", Eligible: true}, {Name: "w"}},
		}},
	}
}

func TestOf(t *testing.T) {
	type status = *api.Status
	const well = "healthy: lb1 serves 192.0.2.10"
	now, ip := time.Now(), address.Prefix.Addr()
	term := func(s status, node int) *check.Term { return &s.Nodes[node].Checks[0].Terms[0] }
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2")}
	claimed := func(ago time.Duration) func(status) {
		return func(s status) { s.Nodes[0].Claims = []api.Claim{{Address: ip, MAC: "MAC", Last: now.Add(-ago)}} }
	}
	trouble := func(t api.Trouble) func(status) {
		return func(s status) { s.Groups[0].Troubles = []api.Trouble{t} }
	}
	plain := func(v api.VirtualRouter, state string) func(status) {
		v.Instance, v.Mode, v.Addresses = "web", "only", []api.Address{address}
		v.Addresses[0].State = state
		return func(s status) { *s = api.Status{Node: s.Node, Standalone: true, VRRP: []api.VirtualRouter{v}} }
	}
	failed := &check.InstanceReport{Terms: []check.Term{{Kind: check.KindScript, Name: "chk", Known: true}}}
	for _, tt := range []struct {
		want   string
		change func(status)
	}{
		{well, func(status) {}},
		{well, func(s status) { s.Cluster.Reachable, s.Cluster.Tolerates = 0, nil }},
		{well, func(s status) { term(s, 0).OK, term(s, 0).Reverse = false, true }},
		{well, func(s status) { term(s, 0).OK, s.Nodes[0].Checks[0].Name = false, "of another group" }},
		{well, claimed(time.Minute)},
		{well, plain(api.VirtualRouter{Up: true}, "present")},
		{"healthy: there is no virtual address", func(s status) { s.Groups[0].Addresses = nil }},
		{"healthy: the VRRP router 192.0.2.2 serves 192.0.2.10", plain(api.VirtualRouter{Master: peer}, "absent")},

		{"degraded: script chk fails on the owner lb1", func(s status) { term(s, 0).OK, term(s, 1).OK = false, false }},
		{"degraded: no healthy node can take over from lb1: script chk fails on lb2", func(s status) { term(s, 1).OK = false }},
		{"degraded: no healthy node can take over from lb1: lb2 is drained", func(s status) { s.Groups[0].Nodes[1] = api.GroupNode{Name: "lb2", Why: "is drained"} }},
		{"degraded: no healthy node can take over from lb1: lb2 WHY", func(s status) { s.Nodes[1].Missing, s.Nodes[1].MissingWhy = 1, "WHY" }},
		{"degraded: the cluster survives no further loss: 2 of 3 voters answer", func(s status) { s.Cluster.Reachable, s.Cluster.Tolerates = 2, new(0) }},
		{"degraded: the cluster survives no further loss: w is silent", func(s status) { s.Nodes[2].Alive, s.Cluster.Tolerates = false, nil }},
		{"degraded: w cannot write to its disk", func(s status) { s.Nodes[2].DiskFault, s.Cluster.Voters = "full", 5 }},
		{"degraded: the cluster has only one voter", func(s status) { s.Cluster = api.Cluster{Leader: "lb1", Voters: 1} }},
		{"degraded: a member has an identity problem or a diverged state", func(s status) { s.Findings = make([]identity.Finding, 1) }},
		{"degraded: notify_master of web timed out on the owner lb1", func(s status) { s.Hooks = []api.Hook{{Hook: "notify_master", Name: "web", Result: "timed out"}} }},
		{"degraded: web is in fault on lb1: WHY", plain(api.VirtualRouter{State: "fault", Why: "WHY"}, "absent")},
		{"degraded: script chk fails on the VRRP master lb1", plain(api.VirtualRouter{State: "master", Up: true, Check: failed}, "present")},
		{"degraded: only the VRRP router 192.0.2.2 can serve 192.0.2.10: WHY", func(s status) {
			s.Groups[0].Owner, s.VRRP = "", []api.VirtualRouter{{Instance: "web", Master: peer}}
		}},

		{"unknown: this node is not in a cluster: WHY", func(s status) { *s = api.Status{Phase: "WHY"} }},
		{"unknown: this node knows no owner of 192.0.2.10: WHY", func(s status) { s.Groups[0].Owner, s.Groups[0].Unknown = "", true }},
		{"unknown: this node has not heard a VRRP master of 192.0.2.10", plain(api.VirtualRouter{}, "absent")},

		{"outage: no node serves 192.0.2.10: WHY", func(s status) { s.Groups[0].Owner = "" }},
		{"outage: no node serves 192.0.2.10: no node is eligible", func(s status) {
			g := &s.Groups[0]
			g.Owner, g.Unknown, g.Nodes[0].Eligible, g.Nodes[1].Eligible = "", true, false, false
		}},
		{"outage: lb1 is the owner, but WHY", trouble(api.Trouble{Node: "lb1", Kind: api.TroubleDown, Why: "WHY"})},
		{"outage: lb2 answers for 192.0.2.10 without owning it", trouble(api.Trouble{Node: "lb2", Kind: api.TroubleStray, Address: ip})},
		{"outage: another machine (MAC) also answers for 192.0.2.10", func(s status) {
			trouble(api.Trouble{Kind: api.TroubleStray})(s) // a lesser cause of an earlier rule
			claimed(time.Second)(s)
		}},
		{"outage: lb1 is the VRRP master, but does not serve 192.0.2.10", plain(api.VirtualRouter{Up: true}, "absent")},
		{"outage: the network delivers the addresses of web to i-2, not to the owner lb1", func(s status) {
			s.Nodes[0].Announcers = []api.Announcer{{Instance: "web", Wanted: true, Holder: "i-2"}}
		}},
	} {
		st := healthy()
		tt.change(&st)
		if got := Of(st, now).String(); got != tt.want {
			t.Errorf("got  %s\nwant %s\nfor %+v", got, tt.want, st)
		}
	}
}

func TestNarrow(t *testing.T) {
	st := healthy()
	st.Groups = append(st.Groups, st.Groups[0])
	st.Groups[1].Name, st.Groups[1].Owner = "mail", "lb2"
	st.Groups[0].Troubles = []api.Trouble{{Node: "lb2", Kind: api.TroubleDown}}
	for group, want := range map[string]api.HealthState{"": api.Outage, "default": api.Healthy, "mail": api.Outage} {
		if got := Of(Narrow(st, group), time.Now()); got.State != want {
			t.Errorf("group %q: %s, want %s", group, got, want)
		}
	}
}
