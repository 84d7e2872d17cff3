package lan

import (
	"cmp"
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/raftvip/raftvip/internal/sys/inetsum"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
)

// This file wraps an advertisement or a beacon for each of its paths.

const (
	// advertEtherType is IEEE 802's first local experimental EtherType. A socket for it sees no
	// other traffic, so it can stay open on a busy owner.
	advertEtherType = 0x88b5
	// advertPort is BFD's echo port (RFC 5881 4), which routers expect to send back to its link.
	advertPort = 3785
	// sourcePort differs from it, because some switches drop packets with equal ports as an attack.
	sourcePort = 53785
	// advertHops lets one router forward an advertisement.
	advertHops = 2
	// vrrpHops is what filters expect of VRRP (RFC 9568 5.1.1.3).
	vrrpHops = 255
	// notVRRP is version 15 and type 15. The VRID after it is 0, which no virtual router has.
	notVRRP = 0xff

	protoUDP, protoVRRP = 17, 112
	// transportLen is the length of the header of either protocol.
	transportLen = 8
	// These are the offsets of the protocol in an IP header.
	protocolAt4, protocolAt6 = 9, 6
)

// A path is a way from one node to the other.
type path int

const (
	byBroadcast path = iota
	// byUnicast uses VRRP's protocol number, which a network that was set up for keepalived passes.
	byUnicast
	byGateway
)

func etherFrame(to, from net.HardwareAddr, etherType ethernet.EtherType, payload ...[]byte) []byte {
	return slices.Concat(to, from, binary.BigEndian.AppendUint16(nil, uint16(etherType)), slices.Concat(payload...))
}

// routedFrame returns the frame with which a router forwards an advertisement to dst.
func routedFrame(router, from net.HardwareAddr, src, dst netip.Addr, payload []byte) []byte {
	be := binary.BigEndian
	header := be.AppendUint16(be.AppendUint16(be.AppendUint16(nil, sourcePort), advertPort), uint16(transportLen+len(payload)))
	return ipPacket{src, dst, protoUDP, advertHops}.frame(router, from, [6]byte(header), payload)
}

// unicastFrame returns the frame that takes an advertisement straight to dst.
func unicastFrame(to, from net.HardwareAddr, src, dst netip.Addr, payload []byte) []byte {
	return ipPacket{src, dst, protoVRRP, vrrpHops}.frame(to, from, [6]byte{notVRRP}, payload)
}

// An ipPacket is the fields of an IPv4 or IPv6 header.
type ipPacket struct {
	src, dst       netip.Addr
	protocol, hops byte
}

// frame returns the packet in a frame. In UDP and in VRRP, the checksum follows six bytes of header.
func (p ipPacket) frame(to, from net.HardwareAddr, header [6]byte, payload []byte) []byte {
	be := binary.BigEndian
	body, addrs := slices.Concat(header[:], []byte{0, 0}, payload), slices.Concat(p.src.AsSlice(), p.dst.AsSlice())
	size := uint16(len(body))
	be.PutUint16(body[len(header):], checksum(slices.Concat(addrs, be.AppendUint16([]byte{0, p.protocol}, size), body)))
	if p.src.Is6() {
		ip := append(be.AppendUint16([]byte{ipv6.Version << 4, 0, 0, 0}, size), p.protocol, p.hops)
		return etherFrame(to, from, ethernet.EtherTypeIPv6, ip, addrs, body)
	}
	ip := be.AppendUint16([]byte{ipv4.Version<<4 | ipv4.HeaderLen/4, 0}, ipv4.HeaderLen+size)
	ip = append(append(ip, 0, 0, byte(ipv4.DontFragment)<<5, 0, p.hops, p.protocol, 0, 0), addrs...)
	be.PutUint16(ip[10:], checksum(ip))
	return etherFrame(to, from, ethernet.EtherTypeIPv4, ip, body)
}

// checksum is never 0, which UDP reads as "none".
func checksum(b []byte) uint16 { return cmp.Or(inetsum.Of(b), math.MaxUint16) }

// unwrap returns where a frame of this kind has its advertisement, and how it came. The tag rejects anything else.
func unwrap(frame []byte, kind Kind) ([]byte, path) {
	packet := frame[neighbor.EtherLen:]
	start, protocolAt := ipv4.HeaderLen+transportLen, protocolAt4
	if kind == IPv6 {
		start, protocolAt = ipv6.HeaderLen+transportLen, protocolAt6
	}
	switch {
	case kind == Direct:
		return packet, byBroadcast
	case len(packet) < start:
		return nil, byGateway
	case packet[protocolAt] == protoVRRP:
		return packet[start:], byUnicast
	}
	return packet[start:], byGateway
}
