package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A DirectService is a service whose load balancer passes packets on with the virtual address still in
// them. Its real servers answer from that address without owning it.
type DirectService struct {
	// At has port 0 for all ports.
	At netip.AddrPort
	// Servers are the real servers of a virtual_server. With direct_routing there are none: this node is meant.
	Servers []netip.Addr
	Pos     Pos
}

// DirectServices returns the services of direct_routing, and those of virtual_server blocks for the given virtual addresses.
func (c *Config) DirectServices(virtual []netip.Addr) []DirectService {
	all := slices.Clone(c.Raft.DirectRouting)
	for _, b := range c.Balanced {
		for _, a := range virtual {
			if b.covers(a) {
				all = append(all, DirectService{At: netip.AddrPortFrom(a, b.Port), Servers: b.Servers})
			}
		}
	}
	return all
}

// DirectServicesOf returns the services of one virtual address.
func (c *Config) DirectServicesOf(a netip.Addr) []DirectService {
	return slices.DeleteFunc(c.DirectServices([]netip.Addr{a}), func(s DirectService) bool { return s.At.Addr() != a })
}

func directRoutingKeyword(r *Raft) keyword {
	return keyword{name: "direct_routing", many: true, read: (*loader).directRouting, show: func(s *shower) {
		for _, d := range r.DirectRouting {
			s.item(strings.TrimSuffix(fmt.Sprint("direct_routing ", d.At.Addr(), " ", d.At.Port()), " 0"), d.Pos)
		}
	}}
}

func (l *loader) directRouting(n *syntax.Node) {
	const form = "a virtual address without prefix length, and optionally a port between 1 and 65535"
	if len(n.Args()) == 0 {
		l.errorf(n.Pos, "direct_routing: missing value; must be %s", form)
		return
	}
	addr, _ := netip.ParseAddr(wordAt(n, 1))
	port, err := strconv.ParseUint(wordAt(n, 2), 10, 16)
	validPort := len(n.Args()) == 1 || len(n.Args()) == 2 && err == nil && port > 0
	if l.require(addr.IsGlobalUnicast() && addr.Zone() == "" && validPort, n, form) {
		l.cfg.Raft.DirectRouting = append(l.cfg.Raft.DirectRouting, DirectService{At: netip.AddrPortFrom(addr.Unmap(), uint16(port)), Pos: n.Pos})
	}
}

// A BalancedRange has the addresses of a virtual_server with direct routing or tunnelling.
type BalancedRange struct {
	// First and Last are zero for a firewall mark, which can stand for any address.
	First, Last netip.Addr
	Port        uint16
	Servers     []netip.Addr
}

func (b BalancedRange) covers(a netip.Addr) bool {
	inRange := b.First.Compare(a) <= 0 && a.Compare(b.Last) <= 0
	return a.IsGlobalUnicast() && (inRange || !b.First.IsValid())
}

// balancedRanges reads virtual_server and virtual_server_group blocks. keepalived reports their mistakes.
func balancedRanges(blocks []*syntax.Node) (all []BalancedRange) {
	for _, block := range named(blocks, "virtual_server") {
		servers := directServers(block)
		if len(servers) == 0 {
			continue
		}
		services := [][2]string{{wordAt(block, 1), wordAt(block, 2)}}
		for _, group := range named(blocks, "virtual_server_group") {
			if services[0] != [2]string{"group", wordAt(group, 1)} {
				continue
			}
			for _, line := range group.Block {
				services = append(services, [2]string{wordAt(line, 0), wordAt(line, 1)})
			}
		}
		for _, s := range services {
			if b, ok := parseBalanced(s[0], s[1]); ok {
				b.Servers = servers
				all = append(all, b)
			}
		}
	}
	return all
}

// directServers returns the real servers of a block that get packets for the virtual address. The default method is NAT.
func directServers(block *syntax.Node) (servers []netip.Addr) {
	method := func(of *syntax.Node, keywords ...string) (last string) {
		for _, n := range named(of.Block, keywords...) {
			last = wordAt(n, 1)
		}
		return last
	}
	for _, server := range named(block.Block, "real_server", "sorry_server") {
		own := method(server, "lvs_method")
		if server.Keyword() == "sorry_server" {
			own = method(block, "sorry_server_lvs_method")
		}
		addr, err := netip.ParseAddr(wordAt(server, 1))
		if m := cmp.Or(own, method(block, "lb_kind", "lvs_method")); err == nil && (m == "DR" || m == "TUN") {
			servers = append(servers, addr)
		}
	}
	return servers
}

// parseBalanced reads "fwmark N", or an address, a prefix or a range such as 192.0.2.10-12 with an optional port.
func parseBalanced(addresses, port string) (b BalancedRange, ok bool) {
	if addresses == "fwmark" {
		return b, true
	}
	number, portErr := strconv.ParseUint(cmp.Or(port, "0"), 10, 16)
	b.Port = uint16(number)
	if prefix, err := netip.ParsePrefix(addresses); err == nil {
		b.First, b.Last = prefix.Masked().Addr(), lastIn(prefix)
		return b, portErr == nil
	}
	first, last, _ := strings.Cut(addresses, "-")
	if last != "" && !strings.ContainsAny(last, ".:") {
		last = first[:strings.LastIndexAny(first, ".:")+1] + last
	}
	b.First, _ = netip.ParseAddr(first)
	b.Last, _ = netip.ParseAddr(cmp.Or(last, first))
	return b, portErr == nil && b.First.IsValid() && b.Last.IsValid()
}

func lastIn(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}

func named(nodes []*syntax.Node, keywords ...string) []*syntax.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *syntax.Node) bool { return !slices.Contains(keywords, n.Keyword()) })
}

// wordAt returns a word of a statement, or "". The keyword is word 0.
func wordAt(n *syntax.Node, i int) string {
	if i >= len(n.Words) {
		return ""
	}
	return n.Words[i].Text
}
