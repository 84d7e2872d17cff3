package doctor

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// A translation is what a NAT rule does.
type translation struct {
	// source is true for source NAT, to the addresses from first to last if they are known.
	source      bool
	first, last netip.Addr
	iptables    bool // iptables-nft has made the rule
}

// virtual returns a virtual address that becomes the source, or the zero Addr.
func (t translation) virtual(vips []VIP) netip.Addr {
	for _, v := range vips {
		if a := v.Prefix.Addr(); t.first.Compare(a) <= 0 && a.Compare(t.last) <= 0 {
			return a
		}
	}
	return netip.Addr{}
}

// splitNAT separates the conditions of a rule from its translation for an address family.
func splitNAT(rule *nftables.Rule, six bool) (conditions *nftables.Rule, _ translation, translates bool) {
	loaded := map[uint32]netip.Addr{}
	for i, e := range rule.Exprs {
		conditions = &nftables.Rule{Exprs: rule.Exprs[:i]}
		switch e := e.(type) {
		case *expr.Immediate:
			loaded[e.Register], _ = netip.AddrFromSlice(e.Data) // or a port
		case *expr.NAT:
			first, applies := loaded[e.RegAddrMin], e.Family == unix.NFPROTO_INET || (e.Family == unix.NFPROTO_IPV6) == six
			return conditions, translation{source: e.Type == expr.NATTypeSourceNAT, first: first, last: cmp.Or(loaded[e.RegAddrMax], first)}, applies
		case *expr.Masq: // it never chooses a virtual address beside an own one
			return conditions, translation{source: true}, true
		case *expr.Redir:
			return conditions, translation{}, true
		case *expr.Target:
			switch e.Name {
			case "SNAT":
				return conditions, sourceNAT(e, six), true
			case "MASQUERADE", "DNAT", "REDIRECT":
				return conditions, translation{source: e.Name == "MASQUERADE", iptables: true}, true
			}
		}
	}
	return rule, translation{}, false
}

// sourceNAT reads struct nf_nat_range, or nf_nat_ipv4_multi_range_compat in revision 0 (linux/netfilter/nf_nat.h).
func sourceNAT(e *expr.Target, six bool) translation {
	t, first, last, size := translation{source: true, iptables: true}, 4, 20, 4
	if six {
		size = 16
	} else if e.Rev == 0 {
		first, last = 8, 12
	}
	if info, ok := e.Info.(*xt.Unknown); ok && len(*info) >= last+size {
		t.first, _ = netip.AddrFromSlice((*info)[first : first+size])
		t.last, _ = netip.AddrFromSlice((*info)[last : last+size])
	}
	return t
}

// addressType returns the route type of the packet's source or destination.
func (p packet) addressType(source bool) uint32 {
	switch {
	case !source && p.dst.IsMulticast():
		return unix.RTN_MULTICAST
	case source == p.in:
		return unix.RTN_UNICAST
	}
	return unix.RTN_LOCAL
}

// fib returns what "fib saddr type" or "fib daddr type" loads, or nil for another question.
func (p packet) fib(e *expr.Fib) []byte {
	if !e.ResultADDRTYPE || e.FlagPRESENT {
		return nil
	}
	return binary.NativeEndian.AppendUint32(nil, p.addressType(e.FlagSADDR))
}

// hasTypes judges the match addrtype of iptables.
func (p packet) hasTypes(info *xt.AddrTypeV1) match {
	const invertSource, invertDestination = 1, 2
	has := func(types uint16, source bool, invert xt.AddrTypeFlags) bool {
		return types == 0 || (types&(1<<p.addressType(source)) != 0) != (info.Flags&invert != 0)
	}
	return matches(has(info.Source, true, invertSource) && has(info.Dest, false, invertDestination))
}

// hasPort judges the match multiport of iptables (struct xt_multiport_v1), for destination ports.
func (p packet) hasPort(info xt.Unknown) match {
	const destinations, maxPorts, rangesAt, invertAt = 1, 15, 32, 47
	if len(info) <= invertAt || info[0] != destinations {
		return maybe
	}
	port := func(i int) uint16 { return binary.NativeEndian.Uint16(info[2+2*i:]) }
	listed := false
	for i := range min(int(info[1]), maxPorts) {
		inRange := info[rangesAt+i] != 0 && port(i) <= p.dport && p.dport <= port(i+1)
		listed = listed || inRange || port(i) == p.dport
	}
	return matches(listed != (info[invertAt] != 0))
}
