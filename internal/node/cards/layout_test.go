package cards

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

var (
	front     = Way{"eth0", []int{1}, netip.MustParseAddr("192.0.2.11")}
	back      = Way{"eth1", []int{2}, netip.MustParseAddr("10.0.1.11")}
	storage   = Way{"eth2", []int{3}, netip.MustParseAddr("10.0.2.11")}
	frontVLAN = Way{"eth0.7", []int{1}, netip.MustParseAddr("10.0.7.11")}
	tunnel    = Way{Link: "wg0", Own: netip.MustParseAddr("10.0.9.11")}
)

func TestJudge(t *testing.T) {
	peer := func(w Way) Voter { return Voter{w, "peer", Peer} }
	witness := func(w Way) Voter { return Voter{w, "tie", Witness} }
	register := func(w Way) Voter { return Voter{w, "tie", Register} }
	check := func(l *Layout) { l.Ranks = true }
	require := func(l *Layout) { l.Bars = true }
	noGateway := func(l *Layout) { l.Gateways = nil }
	router := func(l *Layout) { l.Clients = []Way{front, back} }
	split := Risk{SplitVotes, "eth0", "eth1", "tie", back.Own}
	backends := Risk{Backends, "eth0", "eth1", "", front.Own}
	for name, c := range map[string]struct {
		voters []Voter
		change func(*Layout)
		want   Risk
	}{
		"one node":                            {nil, noGateway, Risk{}},
		"one node and a witness":              {[]Voter{witness(back)}, check, Risk{}},
		"all behind the clients' card":        {[]Voter{peer(front), witness(front)}, check, Risk{}},
		"the same without a gateway":          {[]Voter{peer(front), witness(front)}, noGateway, Risk{}},
		"both votes behind the second card":   {[]Voter{peer(back), register(back)}, check, Risk{}},
		"a witness behind the second card":    {[]Voter{peer(front), witness(back)}, nil, split},
		"the peer on a VLAN":                  {[]Voter{peer(frontVLAN), register(back)}, nil, split},
		"heartbeats must watch the clients":   {[]Voter{peer(front), witness(back)}, noGateway, Risk{SplitVotes, "eth0", "eth1", "tie", netip.Addr{}}},
		"a witness on a VLAN":                 {[]Voter{peer(front), witness(frontVLAN)}, check, Risk{}},
		"a witness in a tunnel":               {[]Voter{peer(front), witness(tunnel)}, check, Risk{}},
		"a peer in a tunnel":                  {[]Voter{peer(tunnel)}, check, Risk{}},
		"clients in a tunnel":                 {[]Voter{peer(back)}, func(l *Layout) { l.Clients, l.Gateways = []Way{tunnel}, nil }, Risk{}},
		"one of five votes is elsewhere":      {[]Voter{peer(front), peer(front), peer(front), witness(back)}, nil, Risk{}},
		"a heartbeat cable":                   {[]Voter{peer(back)}, require, Risk{}},
		"the same with a check":               {[]Voter{peer(back)}, check, backends},
		"the same beside a witness":           {[]Voter{peer(back), witness(front)}, check, backends},
		"a witness relays a FAULT":            {[]Voter{peer(back), witness(front)}, require, Risk{}},
		"a register does not":                 {[]Voter{peer(back), register(front)}, require, backends},
		"a register behind a third card":      {[]Voter{peer(back), register(storage)}, check, Risk{Backends, "eth0", "eth1", "tie", front.Own}},
		"a cable to each peer":                {[]Voter{peer(back), peer(storage)}, check, Risk{}},
		"nothing watches the clients' port":   {[]Voter{peer(back)}, noGateway, Risk{Unwatched, "eth0", "eth1", "", front.Own}},
		"its cure must move the witness too":  {[]Voter{peer(back), witness(back)}, noGateway, Risk{Unwatched, "eth0", "eth1", "tie", front.Own}},
		"no own address beside the clients":   {[]Voter{peer(back)}, func(l *Layout) { check(l); noGateway(l); l.Clients[0].Own = netip.Addr{} }, Risk{}},
		"a router with a register outside":    {[]Voter{peer(back), register(front)}, router, Risk{}},
		"a router with a sync cable":          {[]Voter{peer(storage)}, func(l *Layout) { router(l); noGateway(l) }, Risk{}},
		"two LANs, with a vote behind either": {[]Voter{peer(front), witness(back)}, router, split},
	} {
		l := Layout{Clients: []Way{front}, Gateways: []Way{front}, Voters: c.voters, ByLAN: len(c.voters) == 1}
		if c.change != nil {
			c.change(&l)
		}
		want := slices.DeleteFunc([]Risk{c.want}, func(r Risk) bool { return r == Risk{} })
		if got := l.Judge().Risks; !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

func TestHeartbeatsFollowTheThirdVoteOnlyWithAGateway(t *testing.T) {
	l := Layout{Clients: []Way{front}, Voters: []Voter{{front, "peer", Peer}, {back, "tie", Witness}}}
	without := l.Judge().BesideThirdVote
	l.Gateways = l.Clients
	if with := l.Judge().BesideThirdVote; without.IsValid() || with != back.Own {
		t.Errorf("got %v without a gateway, and %v with one", without, with)
	}
}

func TestNodesShareAFinding(t *testing.T) {
	risk := func(own netip.Addr) []Risk { return []Risk{{SplitVotes, "eth0", "eth1", "tie", own}, {Kind: "newer"}} }
	found := Describe(NodeRisks{"lb1", "lb1:7355", risk(back.Own)}, NodeRisks{"lb2", "lb2:7400", risk(back.Own.Next())})
	if len(found) != 1 || !strings.Contains(found[0].Text, "eth0 on lb1 or lb2") ||
		!strings.Contains(found[0].Fix, `"advertise 10.0.1.11" on lb1, "advertise 10.0.1.12:7400" on lb2`) {
		t.Errorf("got %+v", found)
	}
	found = Describe(NodeRisks{"lb1", "lb1:7355", risk(back.Own)}, NodeRisks{"lb2", "lb2:7355", risk(netip.Addr{})})
	if strings.Contains(found[0].Fix, "advertise") {
		t.Errorf("the hint moves only one node: %s", found[0].Fix)
	}
}
