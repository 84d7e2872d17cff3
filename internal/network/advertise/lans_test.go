package advertise

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
)

// A routedHost reaches its own subnets directly, and all else from its first address.
type routedHost struct{ Host }

func (h routedHost) SourceTowards(to string) (netip.Addr, bool) {
	own, err := hostAddresses(h)
	for _, a := range own {
		if a.prefix.Contains(netip.MustParseAddrPort(to).Addr()) {
			return a.prefix.Addr(), true
		}
	}
	return own[0].prefix.Addr(), err == nil
}

// With only a virtual address on the members' LAN, the address of the default route is no better than the chosen one.
func TestJoiningNodeDoesNotMoveToAThirdLAN(t *testing.T) {
	const byDefault, chosen, virtual = "203.0.113.12", "10.98.0.12", "198.51.100.100"
	host := routedHost{hostWith(t, byDefault+" "+chosen+" "+virtual)}
	id, members := store.Identity{Name: "lb2", Chosen: WithPort(chosen)}, []state.NodeRecord{{Name: "lb1", Address: WithPort("198.51.100.11")}}
	if got := Beside(host, id, &config.Config{}, members, []netip.Addr{netip.MustParseAddr(virtual)}); got != "" {
		t.Errorf("the node moves to %s", got)
	}
}

func TestJoiningNodePrefersTheMembersLAN(t *testing.T) {
	const management, clients = "10.98.0.12", "192.0.2.12"
	host := routedHost{hostWith(t, management+" "+clients+" 198.51.100.100")}
	vips := []netip.Addr{netip.MustParseAddr("198.51.100.100")}
	member := func(name, ip string) state.NodeRecord {
		return state.NodeRecord{Name: name, Address: WithPort(ip), Witness: name == "witness"}
	}
	founder := member("lb1", "192.0.2.11")
	for name, c := range map[string]struct {
		members []state.NodeRecord
		flag    string
		file    config.Raft
		moves   bool
	}{
		"the founder uses the other LAN":   {members: []state.NodeRecord{founder}, moves: true},
		"the founder uses the same LAN":    {members: []state.NodeRecord{member("lb1", "10.98.0.11")}},
		"the founder is behind a router":   {members: []state.NodeRecord{member("lb1", "203.0.113.11")}},
		"an older member names nobody":     {},
		"the founder has the same address": {members: []state.NodeRecord{member("lb1", clients)}},
		"a distant witness":                {members: []state.NodeRecord{founder, member("witness", "203.0.113.9")}, moves: true},
		"a witness alone":                  {members: []state.NodeRecord{member("witness", "192.0.2.9")}, moves: true},
		"the replaced node":                {members: []state.NodeRecord{founder, member("lb2", "10.98.0.99")}, moves: true},
		"the members use both LANs":        {members: []state.NodeRecord{founder, member("lb3", "10.98.0.13")}},
		"only a virtual address there":     {members: []state.NodeRecord{member("lb1", "198.51.100.11")}},
		"--advertise":                      {members: []state.NodeRecord{founder}, flag: management},
		"advertise in the file":            {members: []state.NodeRecord{founder}, file: config.Raft{Advertise: management}},
		"listen in the file":               {members: []state.NodeRecord{founder}, file: config.Raft{Listen: WithPort(management)}},
		"peers in the file":                {members: []state.NodeRecord{founder}, file: config.Raft{Peers: []string{WithPort(management)}}},
	} {
		want := ""
		if c.moves {
			want = WithPort(clients)
		}
		id := store.Identity{Name: "lb2", Advertise: c.flag, Chosen: WithPort(management)}
		if got := Beside(host, id, &config.Config{Raft: c.file}, c.members, vips); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestMigratedNodeAdvertisesItsEndOfUnicastVRRP(t *testing.T) {
	const public, private = "198.51.100.12", "10.0.0.12"
	for lines, want := range map[string]string{
		"":                            public,
		"unicast_peer { 10.0.0.11 }":  private,
		"unicast_peer { 192.0.2.11 }": public,
		"unicast_src_ip 10.0.0.12\nunicast_peer { 192.0.2.11 }": private,
		"unicast_src_ip 10.0.0.99\nunicast_peer { 10.0.0.11 }":  private, // another machine's address
	} {
		text := "vrrp_instance V {\ninterface eth1\nvirtual_router_id 1\nvirtual_ipaddress { 203.0.113.10/32 }\n" + lines + "\n}\n"
		file, problems := config.LoadBytes("keepalived.conf", []byte(text), config.Options{HostName: "lb2", Stage: config.StageBeside})
		if file == nil {
			t.Fatal(problems)
		}
		host := routedHost{hostWith(t, public+" "+private)}
		if got, err := Address(host, store.Identity{}, file, nil, []netip.Addr{netip.MustParseAddr("203.0.113.10")}); got != want+":7355" {
			t.Errorf("with %q the node advertises %s, %v; want %s", lines, got, err, want)
		}
		if got, err := Address(host, store.Identity{}, file, nil, []netip.Addr{netip.MustParseAddr("198.51.100.100")}); got != public+":7355" {
			t.Errorf("with %q and clients on its LAN, the node advertises %s, %v; want %s", lines, got, err, public)
		}
	}
}
