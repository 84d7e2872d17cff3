package migrate

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// This file reads captured packets. It checks neither version nor password: a master that raftvip would ignore takes
// the addresses all the same.

const (
	protocolAH = 51
	// The offsets of the protocol number in the two IP headers, and the sizes of the fixed headers.
	ipv4Protocol, ipv6Protocol         = 9, 6
	ipv4Header, ipv6Header, vrrpHeader = 20, 40, 8
)

// A Packet is a VRRP packet on an interface of this machine. Its payload has at least the VRRP header.
type Packet struct {
	vrrpcompat.Datagram
	Link string
	// Sent is true if the packet leaves this machine.
	Sent bool
}

// datagramIn takes the headers and the padding off an IP packet. ok is false unless a VRRP header remains.
func datagramIn(ip []byte) (d vrrpcompat.Datagram, ok bool) {
	var begin, end int
	switch {
	case len(ip) > ipv4Header+1 && ip[0]>>4 == 4:
		d = vrrpcompat.Datagram{Source: netip.AddrFrom4([4]byte(ip[12:])), Destination: netip.AddrFrom4([4]byte(ip[16:])), TTL: int(ip[8])}
		begin, end = int(ip[0]&0xf)*4, int(binary.BigEndian.Uint16(ip[2:]))
		if ip[ipv4Protocol] == protocolAH {
			begin += (int(ip[ipv4Header+1]) + 2) * 4 // RFC 4302, section 2.2
		}
	case len(ip) >= ipv6Header && ip[0]>>4 == 6:
		d = vrrpcompat.Datagram{Source: netip.AddrFrom16([16]byte(ip[8:])), Destination: netip.AddrFrom16([16]byte(ip[24:])), TTL: int(ip[7])}
		begin, end = ipv6Header, ipv6Header+int(binary.BigEndian.Uint16(ip[4:]))
	}
	end = min(end, len(ip))
	if end < begin+vrrpHeader {
		return d, false
	}
	d.Payload = ip[begin:end]
	return d, true
}

func (p Packet) vrid() int { return int(p.Payload[1]) }

func (p Packet) priority() int { return int(p.Payload[2]) }

func (p Packet) resigns() bool { return p.priority() == vrrpcompat.PriorityLeaving }

func (p Packet) addressless() bool { return p.Payload[3] == 0 }

// listed returns the advertised addresses.
func (p Packet) listed() (all []netip.Addr) {
	for field := range slices.Chunk(p.Payload[vrrpHeader:], p.Source.BitLen()/8) {
		if addr, ok := netip.AddrFromSlice(field); ok && len(all) < int(p.Payload[3]) {
			all = append(all, addr)
		}
	}
	return all
}

// masterIn returns the sender of an IP packet if that advertises itself as the master of an instance.
func masterIn(ip []byte, instances []*config.Instance) (sender netip.Addr, found bool) {
	d, ok := datagramIn(ip)
	if !ok {
		return netip.Addr{}, false
	}
	p := Packet{Datagram: d}
	listed := p.listed()
	// Another site on the LAN can use the same number for other addresses.
	advertised := func(in *config.Instance) bool {
		shares := slices.ContainsFunc(in.Addresses, func(a config.Address) bool { return slices.Contains(listed, a.Prefix.Addr()) })
		return in.VirtualRouterID == p.vrid() && (shares || p.addressless())
	}
	return p.Source, !p.resigns() && slices.ContainsFunc(instances, advertised)
}
