package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/network/clientpath"
)

func TestDifferentLANs(t *testing.T) {
	// The clients use 192.0.2.0/24.
	on := func(member, own string) advertise.OtherLAN {
		return advertise.OtherLAN{Member: member, Own: netip.MustParseAddr(own), Clients: strings.HasPrefix(own, "192.0.2.")}
	}
	type node struct {
		name, advertises string
		report           clientpath.Report
	}
	has := func(lans ...advertise.OtherLAN) clientpath.Report { return clientpath.Report{OtherLANs: lans} }
	lb1, lb2 := node{"lb1", "192.0.2.11", has(on("lb2", "10.98.0.11"))}, node{"lb2", "10.98.0.12", has(on("lb1", "192.0.2.12"))}
	const degraded, moveLb2 = api.Severity(api.Degraded), `clients' LAN: allow raftvip's port on it, write "advertise 192.0.2.12" in the raft block of lb2`
	besideWitness := func(n node) node {
		n.report.Cards.ThirdVoteElsewhere = true
		return n
	}
	for name, c := range map[string]struct {
		nodes    []node
		severity api.Severity
		hint     string
	}{
		"a pair": {[]node{lb1, lb2}, degraded, moveLb2},
		"the founder is off the clients' LAN": {
			[]node{{"lb1", "10.98.0.11", has(on("lb2", "192.0.2.11"))}, {"lb2", "192.0.2.12", has(on("lb1", "10.98.0.12"))}},
			degraded, `write "advertise 192.0.2.11" in the raft block of lb1,`,
		},
		"a witness behind the other card": {
			[]node{besideWitness(lb1), besideWitness(lb2), {"witness", "10.98.0.13", has()}},
			api.Warning, `there first (docs/cards.md); then allow raftvip's port on it, write "advertise 192.0.2.12" in the raft block of lb2,`,
		},
		"another port":                    {[]node{lb1, {"lb2", "10.98.0.12:7400", lb2.report}}, degraded, `write "advertise 192.0.2.12:7400" in`},
		"lb2 restarts its network":        {nodes: []node{lb1, {"lb2", "10.98.0.12", has()}}},
		"lb2 has moved since its report":  {nodes: []node{lb1, {"lb2", "192.0.2.12", lb2.report}}},
		"three nodes":                     {[]node{lb1, lb2, {"lb3", "192.0.2.13", has(on("lb2", "10.98.0.13"))}}, api.Warning, moveLb2},
		"a witness with one card":         {[]node{lb1, lb2, {"witness", "192.0.2.13", has()}}, api.Warning, moveLb2},
		"a link between two of the three": {nodes: []node{lb1, lb2, {"lb3", "192.0.2.13", has()}}},
		"a link between each two": {nodes: []node{
			{"lb1", "10.0.12.1", has(on("lb3", "10.0.13.1"))}, {"lb2", "10.0.23.2", has(on("lb1", "10.0.12.2"))}, {"lb3", "10.0.13.3", has(on("lb2", "10.0.23.3"))},
		}},
	} {
		s := &state.State{Nodes: map[string]state.NodeRecord{}}
		facts := verdict.Facts{State: s}
		for _, n := range c.nodes {
			s.Nodes[n.name] = state.NodeRecord{ID: n.name, Name: n.name, Address: advertise.WithPort(n.advertises), Witness: n.name == "witness"}
			facts.Members = append(facts.Members, memberFacts(s.Nodes[n.name], health.Seen{Known: true, NodeReport: health.NodeReport{Path: n.report}}))
		}
		found := problemsOf(facts)
		switch {
		case c.severity == "" && len(found) == 0:
		case len(found) != 1 || found[0].Severity != c.severity || !strings.Contains(found[0].Fix.String(), c.hint):
			t.Errorf("%s: %+v, want the severity %q and a hint with %s", name, found, c.severity, c.hint)
		}
	}
}

// problemsOf returns the problems that facts add to those of an empty status.
func problemsOf(f verdict.Facts) []api.Problem {
	var without, with api.Status
	f.File = &config.Config{}
	verdict.Judge(&without, time.Now(), nil)
	verdict.Judge(&with, time.Now(), &f)
	return slices.DeleteFunc(with.Problems, func(p api.Problem) bool {
		return slices.ContainsFunc(without.Problems, func(o api.Problem) bool { return o.Code == p.Code })
	})
}
