package cards

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

var (
	front     = way{"eth0", []int{1}, netip.MustParseAddr("192.0.2.11")}
	back      = way{"eth1", []int{2}, netip.MustParseAddr("10.0.1.11")}
	storage   = way{"eth2", []int{3}, netip.MustParseAddr("10.0.2.11")}
	frontVLAN = way{"eth0.7", []int{1}, netip.MustParseAddr("10.0.7.11")}
	tunnel    = way{link: "wg0", own: netip.MustParseAddr("10.0.9.11")}
)

func TestJudge(t *testing.T) {
	peer := func(w way) voter { return voter{w, "peer", peerRole} }
	witness := func(w way) voter { return voter{w, "tie", witnessRole} }
	register := func(w way) voter { return voter{w, "tie", registerRole} }
	check := func(l *layout) { l.ranks = true }
	require := func(l *layout) { l.bars = true }
	noGateway := func(l *layout) { l.gateways = nil }
	router := func(l *layout) { l.clients = []way{front, back} }
	split := Risk{SplitVotes, "eth0", "eth1", "tie", back.own}
	backends := Risk{Backends, "eth0", "eth1", "", front.own}
	for name, c := range map[string]struct {
		voters []voter
		change func(*layout)
		want   Risk
	}{
		"one node":                            {nil, noGateway, Risk{}},
		"one node and a witness":              {[]voter{witness(back)}, check, Risk{}},
		"all behind the clients' card":        {[]voter{peer(front), witness(front)}, check, Risk{}},
		"the same without a gateway":          {[]voter{peer(front), witness(front)}, noGateway, Risk{}},
		"both votes behind the second card":   {[]voter{peer(back), register(back)}, check, Risk{}},
		"a witness behind the second card":    {[]voter{peer(front), witness(back)}, nil, split},
		"the peer on a VLAN":                  {[]voter{peer(frontVLAN), register(back)}, nil, split},
		"heartbeats must watch the clients":   {[]voter{peer(front), witness(back)}, noGateway, Risk{SplitVotes, "eth0", "eth1", "tie", netip.Addr{}}},
		"a witness on a VLAN":                 {[]voter{peer(front), witness(frontVLAN)}, check, Risk{}},
		"a witness in a tunnel":               {[]voter{peer(front), witness(tunnel)}, check, Risk{}},
		"a peer in a tunnel":                  {[]voter{peer(tunnel)}, check, Risk{}},
		"clients in a tunnel":                 {[]voter{peer(back)}, func(l *layout) { l.clients, l.gateways = []way{tunnel}, nil }, Risk{}},
		"one of five votes is elsewhere":      {[]voter{peer(front), peer(front), peer(front), witness(back)}, nil, Risk{}},
		"a heartbeat cable":                   {[]voter{peer(back)}, require, Risk{}},
		"the same with a check":               {[]voter{peer(back)}, check, backends},
		"the same beside a witness":           {[]voter{peer(back), witness(front)}, check, backends},
		"a witness relays a FAULT":            {[]voter{peer(back), witness(front)}, require, Risk{}},
		"a register does not":                 {[]voter{peer(back), register(front)}, require, backends},
		"a register behind a third card":      {[]voter{peer(back), register(storage)}, check, Risk{Backends, "eth0", "eth1", "tie", front.own}},
		"a cable to each peer":                {[]voter{peer(back), peer(storage)}, check, Risk{}},
		"nothing watches the clients' port":   {[]voter{peer(back)}, noGateway, Risk{Unwatched, "eth0", "eth1", "", front.own}},
		"its cure must move the witness too":  {[]voter{peer(back), witness(back)}, noGateway, Risk{Unwatched, "eth0", "eth1", "tie", front.own}},
		"no own address beside the clients":   {[]voter{peer(back)}, func(l *layout) { check(l); noGateway(l); l.clients[0].own = netip.Addr{} }, Risk{}},
		"a router with a register outside":    {[]voter{peer(back), register(front)}, router, Risk{}},
		"a router with a sync cable":          {[]voter{peer(storage)}, func(l *layout) { router(l); noGateway(l) }, Risk{}},
		"two LANs, with a vote behind either": {[]voter{peer(front), witness(back)}, router, split},
	} {
		l := layout{clients: []way{front}, gateways: []way{front}, voters: c.voters, byLAN: len(c.voters) == 1}
		if c.change != nil {
			c.change(&l)
		}
		want := slices.DeleteFunc([]Risk{c.want}, func(r Risk) bool { return r == Risk{} })
		if got := l.judge().Risks; !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

func TestNodesShareAFinding(t *testing.T) {
	risk := func(own netip.Addr) []Risk { return []Risk{{SplitVotes, "eth0", "eth1", "tie", own}, {Kind: "newer"}} }
	found := Describe(NodeRisks{"lb1", risk(back.own)}, NodeRisks{"lb2", risk(back.own.Next())})
	if len(found) != 1 || !strings.Contains(found[0].Text, "eth0 on lb1 or lb2") ||
		!strings.Contains(found[0].Fix, `"advertise 10.0.1.11" on lb1, "advertise 10.0.1.12" on lb2`) {
		t.Errorf("got %+v", found)
	}
	found = Describe(NodeRisks{"lb1", risk(back.own)}, NodeRisks{"lb2", risk(netip.Addr{})})
	if strings.Contains(found[0].Fix, "advertise") {
		t.Errorf("the hint moves only one node: %s", found[0].Fix)
	}
}

func TestShareServer(t *testing.T) {
	mounts := []*procfs.MountInfo{
		{MountPoint: "/"}, {MountPoint: "/mnt/nas", FSType: "autofs"},
		{MountPoint: "/mnt/nas", SuperOptions: map[string]string{"addr": "10.0.2.11"}}, {MountPoint: "/mnt/nas/local"},
	}
	for dir, want := range map[string]netip.Addr{"/mnt/nas": storage.own, "/mnt/nas/cells": storage.own, "/mnt/nas2": {}, "/mnt/nas/local/cells": {}} {
		if got := shareServer(mounts, dir); got != want {
			t.Errorf("%s: %v, want %v", dir, got, want)
		}
	}
}
