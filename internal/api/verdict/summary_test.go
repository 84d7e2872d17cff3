package verdict

import (
	"net/netip"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// saysWhoServes matches a first line that says who serves, or that nobody does, or that the node cannot tell.
var saysWhoServes = regexp.MustCompile(`^\w+: (([\w .]+) (serves|has|owns) 192|no node (serves|is the master)|this node cannot tell who|` +
	`\w+ is the (owner|VRRP master), but|TWO NODES CLAIM|there is no virtual address|only a VRRP peer can serve|clients may reach the wrong machine)`)

// worstCause is the state with the JSON field reason.
func worstCause(st api.Status) string { return string(st.Health.State) + ": " + st.Health.Reason }

func TestFirstLineSaysWhoServes(t *testing.T) {
	type status = *api.Status
	secondGroup := func(s status) {
		mail := api.Address{Prefix: netip.MustParsePrefix("192.0.2.20/24"), Instance: "mail"}
		s.Groups = append(s.Groups, api.Group{Name: "mail", Owner: "lb2", Addresses: []api.Address{mail}, Nodes: slices.Clone(s.Groups[0].Nodes)})
	}
	checkFails := func(node int) func(status) { return func(s status) { s.Nodes[node].Checks[0].Terms[0].OK = false } }
	serviceDown := func(node int) func(status) {
		return func(s status) {
			s.Groups[0].Nodes[node].Services = []api.Service{{Name: "haproxy", State: api.ServiceDown}}
		}
	}
	away := func(peer api.AwayPeer) func(status) {
		return func(s status) {
			s.Tiebreak = &api.Tiebreak{Away: &peer, Problems: []api.TiebreakProblem{{What: "lb2 is away"}}}
		}
	}
	fullDisk := func(s status) { s.Nodes[2].DiskFault = "full" }
	hybrid := func(v api.VirtualRouter) func(status) {
		v.Instance, v.Mode = "web", "hybrid"
		return func(s status) { s.VRRP = []api.VirtualRouter{v} }
	}
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2")}
	secondService := func(s status) {
		s.Groups[0].Nodes[0].Services = append(s.Groups[0].Nodes[0].Services, api.Service{Name: "named", State: api.ServiceUp})
	}
	onlyVRRP := func(s status) {
		s.VRRP = []api.VirtualRouter{{Instance: "web", Mode: "only", Up: true, Addresses: s.Groups[0].Addresses}}
		s.Cluster.Leader, s.Groups[0] = "", api.Group{Name: "default", Why: "WHY"}
	}
	onWitness := func(s status) { s.Node.Name, s.Groups[0].Nodes[0].VRRPBackupOf = "w", []string{"web"} }
	const doubt = "degraded: lb1 has 192.0.2.10, but clients may be unserved: "
	for want, changes := range map[string][]func(status){
		"healthy: lb1 serves 192.0.2.10":                                                                               nil,
		"degraded: lb1 serves 192.0.2.10; lb2 is away":                                                                 {away(api.AwayPeer{Name: "lb2"})},
		"degraded: lb1 serves 192.0.2.10; service haproxy is down on lb2":                                              {serviceDown(1)},
		"degraded: a VRRP router serves 192.0.2.10; service haproxy is down on lb1":                                    {onWitness, serviceDown(0)},
		"outage: lb1 has 192.0.2.10, but some or all clients are not served: service haproxy is down on the owner lb1": {serviceDown(0), secondService},
		"unknown: lb1 serves 192.0.2.10; WHY":                                                                          {onlyVRRP},
		"degraded: lb1 has 192.0.2.10; lb2 is away":                                                                    {away(api.AwayPeer{Name: "lb1", Runs: true, Serves: []string{"default"}})},
		doubt + "lb2 is away":                                                                          {away(api.AwayPeer{Name: "lb2", Unconfirmed: true})},
		doubt + "script chk fails on the owner lb1":                                                    {fullDisk, checkFails(0)},
		doubt + "script chk fails on the owner lb1; lb2 serves 192.0.2.20":                             {secondGroup, checkFails(0)},
		"outage: no node serves 192.0.2.10: service haproxy is down on the owner lb1":                  {serviceDown(0)},
		"outage: no node serves 192.0.2.10: WHY; lb2 serves 192.0.2.20":                                {secondGroup, func(s status) { s.Groups[0].Owner = "" }},
		"unknown: this node cannot tell who serves 192.0.2.10: WHY":                                    {func(s status) { s.Groups[0].Owner, s.Groups[0].Unknown = "", true }},
		"degraded: the VRRP router 192.0.2.2 serves 192.0.2.10; script chk fails on the owner lb1":     {hybrid(api.VirtualRouter{Master: peer}), checkFails(0)},
		"degraded: this node cannot tell who serves 192.0.2.10; web is in fault on lb1: the link fell": {hybrid(api.VirtualRouter{State: "fault", Why: "the link fell"})},
	} {
		st := healthy()
		for _, change := range changes {
			change(&st)
		}
		if Judge(&st, time.Now(), nil); st.Health.String() != want {
			t.Errorf("got  %s\nwant %s", st.Health, want)
		}
	}
}

func TestDrainedNodeIsTheFirstHintOfAnOutage(t *testing.T) {
	survivor := func(s *api.Status) {
		s.Cluster.Leader = ""
		s.Tiebreak = &api.Tiebreak{Away: &api.AwayPeer{Name: "lb2"}, Problems: []api.TiebreakProblem{{What: "WHY", Fix: UndrainAlone("lb1", api.AwayPeer{Name: "lb2"})}}}
	}
	for name, change := range map[string]func(*api.Status){
		"the leader knows that nobody owns": func(*api.Status) {},
		"a follower infers it":              func(s *api.Status) { s.Groups[0].Unknown = true },
		"a survivor sees it":                survivor,
		"a survivor cannot see it":          func(s *api.Status) { survivor(s); s.Groups[0].Unknown = true },
	} {
		st := healthy()
		st.Nodes[0].Drained, st.Nodes[1].Alive, st.Groups[0].Owner = true, false, ""
		st.Groups[0].Nodes = []api.GroupNode{{Name: "lb1"}, {Name: "lb2"}}
		change(&st)
		Judge(&st, time.Now(), nil)
		if first := Lines(st, false)[0]; first.Fix.Command != "raftvip undrain lb1" || first.Fix.Harmless != (st.Tiebreak == nil) {
			t.Errorf("%s: %s is followed by %+v", name, st.Health, first)
		}
	}
}
