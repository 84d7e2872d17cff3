package advertise

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A fakeNode has no route to a member.
type fakeNode struct {
	id      store.Identity
	address string
}

func (n *fakeNode) Self() store.Identity                { return n.id }
func (n *fakeNode) Advertise() string                   { return n.address }
func (n *fakeNode) Readdress(address string)            { n.address = address }
func (n *fakeNode) LeftAddresses(func(netip.Addr) bool) {}
func (n *fakeNode) Reached() []string                   { return nil }

type unroutedHost struct{ Host }

func (unroutedHost) SourceTowards(to string) (netip.Addr, bool) { return noRoutes(to) }

// hostWith returns a host that has each address on a link of its own.
func hostWith(t *testing.T, addresses string) Host {
	host := listed{Host: unroutedHost{}}
	for link, text := range strings.Fields(addresses) {
		a, err := netlink.ParseAddr(text + "/24")
		if err != nil {
			t.Fatal(err)
		}
		a.LinkIndex = link
		host.all = append(host.all, *a)
	}
	return host
}

func TestFollowerReturnsToItsAddress(t *testing.T) {
	const front, inside, both = "192.0.2.12", "10.98.0.12", "10.98.0.12 192.0.2.12"
	type step struct{ has, want string }
	joined := store.Identity{Chosen: WithPort(front)}
	for name, tt := range map[string]struct {
		id      store.Identity
		peers   []string
		virtual []netip.Addr
		start   string
		steps   []step
	}{
		"the network restarts":                   {id: joined, start: front, steps: []step{{inside, inside}, {both, front}}},
		"it restarts after a renumbering":        {id: store.Identity{Chosen: "192.0.2.2:7355"}, start: front, steps: []step{{inside, inside}, {both, front}}},
		"DHCP is late at boot":                   {id: joined, start: inside, steps: []step{{inside, inside}, {both, front}}},
		"it is late on a node with peers":        {peers: []string{"192.0.2.11:7355", WithPort(front)}, start: inside, steps: []step{{both, front}}},
		"both links restart":                     {id: joined, start: front, steps: []step{{inside, inside}, {front, front}, {both, front}}},
		"only a bridge is left":                  {start: front, steps: []step{{inside, inside}, {"172.17.0.1", "172.17.0.1"}, {both, front}}},
		"a further address appears":              {start: inside, steps: []step{{"192.0.2.12 10.98.0.12", inside}}},
		"the address returns as a virtual one":   {id: joined, virtual: []netip.Addr{netip.MustParseAddr(front)}, start: inside, steps: []step{{both, inside}}},
		"both links restart after a renumbering": {start: front, steps: []step{{inside, inside}, {front, front}, {both, front}}},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			node := &fakeNode{tt.id, WithPort(tt.start)}
			f := NewFollower(Follower{
				Node: node, Log: slog.New(slog.DiscardHandler),
				File:    func() *config.Config { return &config.Config{Raft: config.Raft{Peers: tt.peers}} },
				Virtual: func() []netip.Addr { return tt.virtual },
			})
			for _, s := range tt.steps {
				f.Host = hostWith(t, s.has)
				time.Sleep(f.follow())
				if f.follow(); node.address != WithPort(s.want) {
					t.Errorf("%s: with %s the node advertises %s, want %s", name, s.has, node.address, s.want)
				}
			}
		})
	}
}

// Each node is reloaded by itself, so such a move would leave the nodes on different LANs.
func TestReloadKeepsAWorkingAddress(t *testing.T) {
	const front, inside = "192.0.2.12:7355", "10.98.0.12:7355"
	for name, before := range map[string]config.Raft{
		"peers is changed":     {Peers: []string{front}},
		"advertise is removed": {Peers: []string{inside}, Advertise: front},
	} {
		node, file := &fakeNode{address: front}, &config.Config{Raft: before}
		f := NewFollower(Follower{
			Node: node, Host: hostWith(t, "10.98.0.12 192.0.2.12"), Log: slog.New(slog.DiscardHandler),
			File: func() *config.Config { return file }, Virtual: func() []netip.Addr { return nil },
		})
		file.Raft = config.Raft{Peers: []string{inside}}
		if f.follow(); node.address != front {
			t.Errorf("%s: the node advertises %s, want %s", name, node.address, front)
		}
	}
}

func TestUnadvertisedAddressOnAMembersLAN(t *testing.T) {
	on := func(link int, prefix string) hostAddress {
		return hostAddress{link: link, prefix: netip.MustParsePrefix(prefix)}
	}
	here := addresses{
		own: []hostAddress{
			on(1, "192.0.2.100/24"), on(1, "192.0.2.12/24"), on(1, "2001:db8::12/64"),
			on(2, "10.98.0.12/24"), on(3, "10.98.0.13/24"), on(4, "198.51.100.100/24"),
		},
		vips: []netip.Addr{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("198.51.100.100")},
	}
	for name, c := range map[string]struct{ advertised, member, want string }{
		"different LANs":             {"10.98.0.12", "192.0.2.11", "192.0.2.12"},
		"different LANs, IPv6":       {"10.98.0.12", "2001:db8::11", "2001:db8::12"},
		"one LAN":                    {"192.0.2.12", "192.0.2.11", ""},
		"two families on one LAN":    {"192.0.2.12", "2001:db8::11", ""},
		"two interfaces on one LAN":  {"10.98.0.13", "10.98.0.11", ""},
		"a routed member":            {"192.0.2.12", "203.0.113.11", ""},
		"only a virtual address":     {"192.0.2.12", "198.51.100.11", ""},
		"this node is behind NAT":    {"203.0.113.12", "192.0.2.11", ""},
		"the member has a host name": {"10.98.0.12", "lb1.example", ""},
	} {
		var want netip.Addr
		if c.want != "" {
			want = netip.MustParseAddr(c.want)
		}
		if got := here.unadvertised(WithPort(c.advertised), WithPort(c.member)).Addr(); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
