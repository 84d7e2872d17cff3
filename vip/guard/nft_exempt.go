package guard

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// A fence first jumps to these chains:
//
//	chain exempt_in { pkttype other ether daddr != { own } accept; ip daddr 10.0.0.1 th dport 80 accept; the same for ICMP and fragments }
//	chain exempt_out { ether saddr != { own } accept; NA return; ip saddr 10.0.0.1 th sport 80 accept; ... }
var exemptChains = [...]string{ingress: "exempt_in", egress: "exempt_out"}

func (b *nftBackend) exempt(e exemptions) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.exempted
	if e.equal(before) {
		return nil
	}
	b.exempted = e
	err := b.transact("write the exceptions to fences", b.writeExemptions)
	if errors.Is(err, unix.ENOENT) {
		err = b.restore("table missing")
	}
	if err != nil {
		b.exempted = before
	}
	return err
}

func (b *nftBackend) writeExemptions() error {
	in, out := exemptChains[ingress], exemptChains[egress]
	b.conn.FlushChain(b.chain(in))
	b.conn.FlushChain(b.chain(out))
	if err := b.acceptGuests(in, metaIs(expr.MetaKeyPKTTYPE, []byte{unix.PACKET_OTHERHOST}), 0); err != nil {
		return err
	}
	if err := b.acceptGuests(out, metaIs(expr.MetaKeyOIFTYPE, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)), 6); err != nil {
		return err
	}
	b.rule(out, isAdvert(), thenReturn)
	for s := range b.exempted.services {
		if s.Port() == 0 {
			b.admit(s.Addr(), nil, nil)
		} else {
			b.admit(s.Addr(), fieldIs(transportHeader, 2, be16(s.Port())), fieldIs(transportHeader, 0, be16(s.Port())))
		}
	}
	for a := range b.exempted.addresses() {
		for _, match := range withoutPort(a) {
			b.admit(a, match, match)
		}
	}
	b.seal(in, out)
	return nil
}

// acceptGuests accepts the frames that match and have none of this node's MAC addresses at an offset.
func (b *nftBackend) acceptGuests(chain string, match []expr.Any, offset uint32) error {
	var own []nftables.SetElement
	for mac := range b.exempted.ownMACs {
		own = append(own, nftables.SetElement{Key: mac[:]})
	}
	if len(own) == 0 {
		return nil // not known yet
	}
	for part := range slices.Chunk(own, nftChunk) {
		set := b.rawSet(6)
		if err := b.conn.AddSet(set, part); err != nil {
			return err
		}
		match = append(match,
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: 6},
			&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID, Invert: true},
		)
	}
	b.rule(chain, match, thenAccept)
	return nil
}

// admit accepts the packets to and from an address that match.
func (b *nftBackend) admit(a netip.Addr, to, from []expr.Any) {
	f, protocol := familyIPv6, protocolIs(unix.ETH_P_IPV6)
	if a.Is4() {
		f, protocol = familyIPv4, protocolIs(unix.ETH_P_IP)
	}
	b.rule(exemptChains[ingress], protocol, fieldIs(networkHeader, uint32(f.source+f.size), a.AsSlice()), to, thenAccept)
	b.rule(exemptChains[egress], protocol, fieldIs(networkHeader, uint32(f.source), a.AsSlice()), from, thenAccept)
}

// withoutPort returns the matches for ICMP and for fragments.
func withoutPort(a netip.Addr) [][]expr.Any {
	if a.Is6() {
		return [][]expr.Any{fieldIs(networkHeader, 6, []byte{unix.IPPROTO_ICMPV6}), fieldIs(networkHeader, 6, []byte{unix.IPPROTO_FRAGMENT})}
	}
	return [][]expr.Any{fieldIs(networkHeader, 9, []byte{unix.IPPROTO_ICMP}), {
		&expr.Payload{DestRegister: 1, Base: networkHeader, Offset: 6, Len: 2},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: be16(fragmentOffset), Xor: be16(0)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: be16(0)},
	}}
}
