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
	split := Risk{SplitVotes, "eth0", "eth1", "tie", netip.Addr{}}
	backends := Risk{Backends, "eth0", "eth1", "", front.Own}
	for name, c := range map[string]struct {
		voters []Voter
		change func(*Layout)
		want   Risk
	}{
		"one node":                            {nil, noGateway, Risk{}},
		"one node and a witness":              {[]Voter{witness(back)}, check, Risk{}},
		"the default pair on one card":        {[]Voter{peer(front)}, check, Risk{}},
		"half of four votes are elsewhere":    {[]Voter{peer(front), peer(front), witness(back)}, nil, Risk{}},
		"all behind the clients' card":        {[]Voter{peer(front), witness(front)}, check, Risk{}},
		"the same without a gateway":          {[]Voter{peer(front), witness(front)}, noGateway, Risk{}},
		"both votes behind the second card":   {[]Voter{peer(back), register(back)}, check, Risk{}},
		"a witness behind the second card":    {[]Voter{peer(front), witness(back)}, nil, split},
		"the peer on a VLAN":                  {[]Voter{peer(frontVLAN), register(back)}, nil, split},
		"the same on a LAN without a gateway": {[]Voter{peer(front), witness(back)}, noGateway, split},
		"a router with its address inside":    {[]Voter{peer(front), witness(back)}, func(l *Layout) { l.Gateways, l.Outside = nil, []Way{back} }, Risk{}},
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
			t.Errorf("%s: Judge finds %+v, want %+v", name, got, want)
		}
	}
}

func TestThirdVoteElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		third   Way
		outside []Way
		want    bool
	}{"beside the clients": {front, nil, false}, "behind the second card": {back, nil, true}, "outside a router": {back, []Way{back}, false}} {
		l := Layout{Clients: []Way{front}, Outside: c.outside, Voters: []Voter{{front, "peer", Peer}, {c.third, "tie", Witness}}}
		if got := l.Judge().ThirdVoteElsewhere; got != c.want {
			t.Errorf("%s: ThirdVoteElsewhere = %v, want %v", name, got, c.want)
		}
	}
}

func TestNodesShareAFinding(t *testing.T) {
	risk := func(own netip.Addr) []Risk { return []Risk{{Backends, "eth0", "eth1", "", own}, {Kind: "newer"}} }
	found := Describe(NodeRisks{"lb1", "lb1:7355", risk(front.Own)}, NodeRisks{"lb2", "lb2:7400", risk(front.Own.Next())})
	if len(found) != 1 || !strings.Contains(found[0].Text, "on lb1 or lb2") ||
		!strings.Contains(found[0].Fix, `"advertise 192.0.2.11" on lb1, "advertise 192.0.2.12:7400" on lb2`) {
		t.Errorf("Describe = %+v, want one finding with the addresses of both nodes", found)
	}
}

// A node of 0.9.0 reports the address with which its heartbeats would join the voter.
func TestSplitVotesMoveOnlyTheVoter(t *testing.T) {
	found := Describe(NodeRisks{"lb1", "lb1:7355", []Risk{{SplitVotes, "eth0", "eth1", "tie", back.Own}}})
	if want := "give tie an address that the nodes reach over eth0"; !strings.HasPrefix(found[0].Fix, want) || strings.Contains(found[0].Fix, "advertise") {
		t.Errorf("the hint is %q, want only %q", found[0].Fix, want)
	}
}
