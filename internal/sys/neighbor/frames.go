// Package neighbor builds and parses the Ethernet frames of ARP and IPv6 neighbour discovery.
package neighbor

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/ndp"
	"golang.org/x/net/ipv6"
)

// Constants of Ethernet and IPv6.
const (
	EtherLen    = 14
	ProtoICMPv6 = 58
	HopLimit    = 255 // RFC 4861 7.1: anything less is dropped
)

var allNodes = netip.MustParseAddr("ff02::1")

// GratuitousARP returns the frame that announces addr at mac, as keepalived sends
// it: a broadcast ARP request with sender and target protocol address addr and
// target hardware address ff:ff:ff:ff:ff:ff.
func GratuitousARP(mac net.HardwareAddr, addr netip.Addr) ([]byte, error) {
	return ARPRequest(mac, addr, ethernet.Broadcast, addr)
}

// GratuitousARPReply is the other form of that announcement (RFC 5227 3): a broadcast ARP reply whose
// target is its sender.
func GratuitousARPReply(mac net.HardwareAddr, addr netip.Addr) ([]byte, error) {
	return broadcastARP(arp.OperationReply, mac, addr, mac, addr)
}

// ARPProbe returns the frame that asks whether addr is in use (RFC 5227 2.1.1). Its sender protocol
// address is 0.0.0.0, so it changes no ARP cache.
func ARPProbe(mac net.HardwareAddr, addr netip.Addr) ([]byte, error) {
	return ARPRequest(mac, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), addr)
}

// ARPRequest returns a broadcast ARP request with these sender and target addresses.
func ARPRequest(sha net.HardwareAddr, spa netip.Addr, tha net.HardwareAddr, tpa netip.Addr) ([]byte, error) {
	return broadcastARP(arp.OperationRequest, sha, spa, tha, tpa)
}

func broadcastARP(op arp.Operation, sha net.HardwareAddr, spa netip.Addr, tha net.HardwareAddr, tpa netip.Addr) ([]byte, error) {
	p, err := arp.NewPacket(op, sha, spa, tha, tpa)
	if err != nil {
		return nil, err
	}
	b, err := p.MarshalBinary()
	if err != nil {
		return nil, err
	}
	return etherFrame(ethernet.Broadcast, sha, ethernet.EtherTypeARP, b)
}

// UnsolicitedNA returns the neighbour advertisement (RFC 4861 4.4, 7.2.6) that
// announces addr at mac to all nodes: override set, solicited clear, router only
// for a node that forwards, and the target link-layer address option.
func UnsolicitedNA(mac net.HardwareAddr, addr netip.Addr, router bool) ([]byte, error) {
	return ICMP6Frame(mac, addr, allNodes, &ndp.NeighborAdvertisement{
		Router:        router,
		Override:      true,
		TargetAddress: addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: mac}},
	})
}

// DADSolicit returns the neighbour solicitation of duplicate address detection
// (RFC 4862 5.4.2): from the unspecified address, to the solicited-node group,
// without a link-layer address option.
func DADSolicit(mac net.HardwareAddr, addr netip.Addr) ([]byte, error) {
	group, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return nil, err
	}
	return ICMP6Frame(mac, netip.IPv6Unspecified(), group, &ndp.NeighborSolicitation{TargetAddress: addr})
}

// ICMP6Frame returns the frame that carries m to the multicast group. It writes the IPv6 header
// itself. golang.org/x/net/ipv6 only parses headers, and ndp.Conn needs a socket per source
// address, which can be opened only after the address is added.
func ICMP6Frame(mac net.HardwareAddr, src, group netip.Addr, m ndp.Message) ([]byte, error) {
	icmp, err := ndp.MarshalMessageChecksum(m, src, group)
	if err != nil {
		return nil, err
	}
	s, d := src.As16(), group.As16()
	b := make([]byte, 0, ipv6.HeaderLen+len(icmp))
	b = append(b, ipv6.Version<<4, 0, 0, 0) // no traffic class, no flow label
	b = binary.BigEndian.AppendUint16(b, uint16(len(icmp)))
	b = append(b, ProtoICMPv6, HopLimit)
	b = append(b, s[:]...)
	b = append(b, d[:]...)
	b = append(b, icmp...)
	to := net.HardwareAddr{0x33, 0x33, d[12], d[13], d[14], d[15]} // RFC 2464 7
	return etherFrame(to, mac, ethernet.EtherTypeIPv6, b)
}

func etherFrame(to, from net.HardwareAddr, etherType ethernet.EtherType, payload []byte) ([]byte, error) {
	f := ethernet.Frame{Destination: to, Source: from, EtherType: etherType, Payload: payload}
	b, err := f.MarshalBinary()
	if err != nil {
		return nil, err
	}
	// Remove the padding to Ethernet's minimum length, which is the driver's job.
	return b[:EtherLen+len(payload)], nil
}

// IsEthernetARP reports whether p is a request or reply for IPv4 on Ethernet: the
// package reads hardware and protocols of any kind.
func IsEthernetARP(p arp.Packet) bool {
	return p.HardwareType == 1 && p.ProtocolType == uint16(ethernet.EtherTypeIPv4) && p.HardwareAddrLength == 6 && p.IPLength == 4 &&
		(p.Operation == arp.OperationRequest || p.Operation == arp.OperationReply)
}

// Ask returns the frame that asks for the hardware address of addr. If src is invalid, the frame is
// a probe, which changes no neighbour cache.
func Ask(mac net.HardwareAddr, src, addr netip.Addr) ([]byte, error) {
	switch {
	case addr.Is4() && src.IsValid():
		return ARPRequest(mac, src, make(net.HardwareAddr, 6), addr)
	case addr.Is4():
		return ARPProbe(mac, addr)
	case !src.IsValid():
		return DADSolicit(mac, addr)
	}
	group, err := ndp.SolicitedNodeMulticast(addr)
	if err != nil {
		return nil, err
	}
	return ICMP6Frame(mac, src, group, &ndp.NeighborSolicitation{
		TargetAddress: addr, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: mac}},
	})
}

// A Message is a claim of an address, or a probe for it.
type Message struct {
	Addr netip.Addr
	// MAC is the hardware address of the node that claims or probes.
	MAC   net.HardwareAddr
	Probe bool
}

// Parse reads a frame. A claim is an ARP packet of either kind with a sender protocol address
// (RFC 5227 2.1.1), or a neighbour advertisement. A probe has the unspecified address as its sender.
func Parse(frame []byte) (Message, bool) {
	var f ethernet.Frame
	if f.UnmarshalBinary(frame) != nil || f.VLAN != nil {
		return Message{}, false // a tagged frame is of another LAN
	}
	switch f.EtherType {
	case ethernet.EtherTypeARP:
		return parseARP(f.Payload)
	case ethernet.EtherTypeIPv6:
		return parseND(f.Payload, f.Source)
	}
	return Message{}, false
}

// Claimant returns the hardware address of the node that claims addr with this frame, and false if
// the frame claims nothing or another address.
func Claimant(frame []byte, addr netip.Addr) (net.HardwareAddr, bool) {
	m, ok := Parse(frame)
	return m.MAC, ok && !m.Probe && m.Addr == addr
}

func parseARP(b []byte) (Message, bool) {
	var p arp.Packet
	if p.UnmarshalBinary(b) != nil || !IsEthernetARP(p) {
		return Message{}, false
	}
	if p.SenderIP.IsUnspecified() {
		return Message{Addr: p.TargetIP, MAC: p.SenderHardwareAddr, Probe: true}, true
	}
	return Message{Addr: p.SenderIP, MAC: p.SenderHardwareAddr}, true
}

func parseND(b []byte, src net.HardwareAddr) (Message, bool) {
	h, err := ipv6.ParseHeader(b)
	if err != nil || h.Version != ipv6.Version || h.NextHeader != ProtoICMPv6 || h.HopLimit != HopLimit {
		return Message{}, false
	}
	icmp := b[ipv6.HeaderLen:]
	if h.PayloadLen < 2 || h.PayloadLen > len(icmp) || icmp[1] != 0 { // the package does not look at the code
		return Message{}, false
	}
	m, err := ndp.ParseMessage(icmp[:h.PayloadLen])
	if err != nil {
		return Message{}, false
	}
	switch m := m.(type) {
	case *ndp.NeighborSolicitation:
		return Message{Addr: m.TargetAddress, MAC: src, Probe: true}, h.Src.IsUnspecified()
	case *ndp.NeighborAdvertisement:
		// The option names the address that neighbours will use; it may differ from the
		// sender of the frame.
		for _, opt := range m.Options {
			if lla, ok := opt.(*ndp.LinkLayerAddress); ok && lla.Direction == ndp.Target {
				return Message{Addr: m.TargetAddress, MAC: lla.Addr}, true
			}
		}
		return Message{Addr: m.TargetAddress, MAC: src}, true
	}
	return Message{}, false
}
