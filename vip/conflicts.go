package vip

import (
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
	"golang.org/x/net/bpf"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
)

// A Conflict is evidence of a possible address conflict: a frame in which a machine asserts that it
// has an address. That is an ARP packet with the address as sender (RFC 5227 1.1), or a neighbour
// advertisement for it. A probe for the address is not a claim.
type Conflict struct {
	Addr netip.Addr
	// MAC is the hardware address that the frame asks the neighbours to use.
	MAC net.HardwareAddr
	// Link is the index of the interface that received the frame.
	Link int
}

// arpClaim returns the claim in an ARP packet.
func arpClaim(b []byte) (c Conflict, ok bool) {
	var p arp.Packet
	if p.UnmarshalBinary(b) != nil || !neighbor.IsEthernetARP(p) || !p.SenderIP.Is4() || p.SenderIP.IsUnspecified() {
		return c, false
	}
	return Conflict{Addr: p.SenderIP, MAC: slices.Clone(p.SenderHardwareAddr)}, true
}

// naClaim returns the claim in an ICMPv6 message that arrived with the given hop limit. It ignores
// an advertisement without a link-layer address option. An ICMPv6 socket does not see the frame's
// source, and such an advertisement does not replace a cached address (RFC 4861 7.2.5).
func naClaim(icmp []byte, hopLimit int) (c Conflict, ok bool) {
	if hopLimit != neighbor.HopLimit || len(icmp) < 2 || icmp[1] != 0 {
		return c, false
	}
	m, err := ndp.ParseMessage(icmp)
	if err != nil {
		return c, false
	}
	na, ok := m.(*ndp.NeighborAdvertisement)
	if !ok {
		return c, false
	}
	for _, opt := range na.Options {
		if lla, ok := opt.(*ndp.LinkLayerAddress); ok && lla.Direction == ndp.Target && len(lla.Addr) == 6 {
			return Conflict{Addr: na.TargetAddress.WithZone(""), MAC: slices.Clone(lla.Addr)}, true
		}
	}
	return c, false
}

// maxFiltered is the most addresses that the kernel filter compares. With more, it passes all ARP
// packets.
const maxFiltered = 1500

// claimFilter returns the filter of the ARP socket. It passes packets of this node's own LAN whose
// sender is one of addrs.
func claimFilter(addrs []netip.Addr) []bpf.RawInstruction {
	const (
		packetOtherHost = 3  // PACKET_OTHERHOST of packet(7)
		senderIP        = 28 // in an Ethernet frame, RFC 826
	)
	all := bpf.RetConstant{Val: 1 << 18}
	program := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: packetOtherHost, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: senderIP, Size: 4}, // a frame without it is dropped
	}
	n := 0
	for _, a := range addrs {
		if !a.Is4() {
			continue
		}
		if n++; n > maxFiltered {
			return mustAssemble(append(program[:4:4], all)...)
		}
		v := a.As4()
		program = append(program,
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(v[0])<<24 | uint32(v[1])<<16 | uint32(v[2])<<8 | uint32(v[3]), SkipFalse: 1}, all)
	}
	return mustAssemble(append(program, bpf.RetConstant{Val: 0})...)
}

func mustAssemble(program ...bpf.Instruction) []bpf.RawInstruction {
	raw, err := bpf.Assemble(program)
	if err != nil {
		panic("vip: " + err.Error()) // a constant program
	}
	return raw
}
