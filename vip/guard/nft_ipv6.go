package guard

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Two checks cannot use the address maps, because nft could not load its own listing of them. nft 1.0.6 has
// no type for the target of a neighbour advertisement, and every version refuses the index of an interface
// that does not exist yet. These chains are written again whenever an IPv6 address or an interface changes.
//
//	chain adverts { @th,64,128 vmap { 0xfd00...01 : jump gate_0 }; oifname "eth0" @th,64,128 0xfe80...01 jump gate_0 }
//	chain local_in { iifname "eth0" ip6 daddr fe80::1 jump gate_0 }
//	chain local_out { oifname "eth0" ip6 saddr fe80::1 jump gate_0 }
const (
	nftAdverts  = "adverts"
	nftLocalIn  = "local_in"
	nftLocalOut = "local_out"
)

var ipv6Chains = []string{nftAdverts, nftLocalIn, nftLocalOut}

// changeIPv6 adds to the batch what a change of these addresses means for the chains.
func (b *nftBackend) changeIPv6(addrs []netip.Addr, change func(groupsOf, netip.Addr)) error {
	if !slices.ContainsFunc(addrs, netip.Addr.Is6) {
		return nil
	}
	armed := maps.Clone(b.armed)
	for _, a := range addrs {
		change(armed, a)
	}
	return b.writeIPv6(armed)
}

func (b *nftBackend) writeIPv6(armed groupsOf) error {
	for _, name := range ipv6Chains {
		b.conn.FlushChain(b.chain(name))
	}
	var targets []nftables.SetElement
	for a, group := range armed {
		if isLinkLocal(a) {
			b.addLinkLocal(a, group)
		} else if a.Is6() {
			targets = append(targets, nftables.SetElement{Key: a.AsSlice(), VerdictData: &expr.Verdict{Kind: expr.VerdictJump, Chain: gateChain(group)}})
		}
	}
	for part := range slices.Chunk(targets, nftChunk) {
		set := b.rawSet(16)
		set.IsMap, set.DataType = true, nftables.TypeVerdict
		if err := b.conn.AddSet(set, part); err != nil {
			return err
		}
		b.rule(nftAdverts, mapField(transportHeader, 8, set))
	}
	b.seal(ipv6Chains...)
	return nil
}

func (b *nftBackend) addLinkLocal(a netip.Addr, group uint32) {
	link, known := b.links[int(linkOf(a))]
	if !known {
		return
	}
	in, out, gate := nameIs(expr.MetaKeyIIFNAME, link.name), nameIs(expr.MetaKeyOIFNAME, link.name), jumpTo(gateChain(group))
	b.rule(nftLocalIn, in, protocolIs(unix.ETH_P_IPV6), fieldIs(networkHeader, 24, a.AsSlice()), gate)
	b.rule(nftLocalOut, out, protocolIs(unix.ETH_P_IPV6), fieldIs(networkHeader, 8, a.AsSlice()), gate)
	b.rule(nftAdverts, out, fieldIs(transportHeader, 8, a.AsSlice()), gate)
}
