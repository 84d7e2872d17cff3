package vrrpcompat

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// A Datagram is a packet as it was received.
type Datagram struct {
	Payload     []byte // without the IP header
	Source      netip.Addr
	Destination netip.Addr
	TTL         int // IPv4 time to live or IPv6 hop limit
}

// A Peer is a unicast peer.
type Peer struct {
	Address netip.Addr
	// MinTTL and MaxTTL are the range of TTLs accepted from the peer. A MaxTTL of 0 means 255.
	MinTTL, MaxTTL int
}

// Expect describes the packets that a virtual router accepts.
type Expect struct {
	Version Version
	VRID    uint8
	// IPv6 selects the address family of the virtual router.
	IPv6 bool
	// Source is this router's source address, used to recognise its own packets. The zero Addr
	// disables that check.
	Source netip.Addr
	// AddressOwner drops all advertisements, as a router of priority 255 does (RFC 9568 section
	// 7.1; keepalived's owner_ignore_adverts). Without it, the source addresses break the tie
	// between two owners.
	AddressOwner bool
	// Interval is the time between advertisements. In version 2, all routers must use the same.
	Interval time.Duration
	// AuthType and Auth exist only in version 2.
	AuthType uint8
	Auth     [8]byte
	// HMAC authenticates advertisements of both versions.
	HMAC HMAC
	// Checksum is the form accepted for version 3 over IPv4. AnyChecksum accepts both forms.
	Checksum    Checksum
	AnyChecksum bool
	// Group is the multicast group; the zero Addr means Group4 or Group6.
	Group netip.Addr
	// Peers, if any, are reached by unicast instead of the multicast group. Packets are accepted
	// from any source, unless CheckUnicastSource (keepalived's check_unicast_src) is set or a peer
	// has a TTL range.
	Peers              []Peer
	CheckUnicastSource bool
	Addresses          AddressList
}

// An AddressList holds the virtual addresses, and says how to treat a packet with a different list.
// The order of addresses never matters.
//
// By default such a packet is accepted and the difference is reported (see [Expect.Mismatches]), as
// in RFC 9568 section 7.1 and keepalived from 2.3.3. A router that dropped it would become a second
// master while the lists are being changed. But a packet with no address in common is dropped as a
// VRID collision, because its sender does not serve these addresses.
type AddressList struct {
	Addresses []netip.Addr
	// Skip disables the comparison (keepalived's skip_check_adv_addr).
	Skip bool
	// Strict drops every packet with another list, unless it is from the address
	// owner: RFC 3768 section 7.1, keepalived up to 2.3.2.
	Strict bool
}

// Check validates a received packet. It makes the checks of RFC 9568 section 7.1 in keepalived's
// order: length, VRID, own address, address owner, TTL, version, HMAC, authentication, interval,
// type, checksum, multicast or unicast, address list, and unicast peer with its TTL. The
// Advertisement is zero if the packet is dropped.
func (e *Expect) Check(d Datagram) (Advertisement, Drop) {
	a, drop := e.check(d)
	if drop != DropNone {
		return Advertisement{}, drop
	}
	return a, DropNone
}

func (e *Expect) check(d Datagram) (Advertisement, Drop) {
	src, dst := bare(d.Source), bare(d.Destination)
	multicast := dst.IsMulticast()
	switch {
	case len(d.Payload) < headerLen:
		return Advertisement{}, DropLength
	case d.Payload[1] != e.VRID:
		return Advertisement{}, DropVRID
	case e.Source.IsValid() && src == bare(e.Source):
		return Advertisement{}, DropOwn
	case e.AddressOwner:
		return Advertisement{}, DropAddressOwner
	case multicast && d.TTL != TTL:
		return Advertisement{}, DropTTL
	case Version(d.Payload[0]>>4) != e.Version:
		return Advertisement{}, DropVersion
	}
	a, length, drop := parse(d.Payload, e.IPv6)
	if drop != DropNone {
		return a, drop
	}
	if a.Sequence, drop = e.HMAC.check(d.Payload, length, src); drop != DropNone {
		return a, drop
	}
	if a.Sequence != 0 && e.IPv6 {
		length += trailerLen // the IPv6 checksum covers the trailer
	}
	if e.Version == V2 {
		if a.AuthType != e.AuthType {
			return a, DropAuthType
		}
		// Without authentication the data are ignored: RFC 3768 section 5.3.10.
		if a.AuthType == AuthPass && a.Auth != e.Auth {
			return a, DropAuthData
		}
	}
	if a.Interval == 0 || e.Version == V2 && a.Interval != e.Interval {
		return a, DropInterval
	}
	if d.Payload[0]&0xf != typeAdvertisement {
		return a, DropType
	}
	if drop := e.checkSum(d.Payload[:length], src, dst); drop != DropNone {
		return a, drop
	}
	if len(e.Peers) > 0 {
		if multicast {
			return a, DropNotUnicast
		}
	} else if dst != e.group() {
		return a, DropNotMulticast
	}
	if drop := e.Addresses.check(a); drop != DropNone {
		return a, drop
	}
	return a, e.checkPeer(src, d.TTL)
}

func (e *Expect) group() netip.Addr {
	switch {
	case e.Group.IsValid():
		return bare(e.Group)
	case e.IPv6:
		return Group6
	}
	return Group4
}

func (e *Expect) checkSum(packet []byte, src, dst netip.Addr) Drop {
	if !src.IsValid() || !dst.IsValid() || src.Is4() == e.IPv6 || dst.Is4() == e.IPv6 {
		return DropChecksum // the family of the packet is not the router's
	}
	have := binary.BigEndian.Uint16(packet[6:])
	form := e.Checksum.of(e.Version, src)
	if have == checksum(packet, src, dst, form) {
		return DropNone
	}
	other := (ChecksumPlain - form).of(e.Version, src)
	if other == form || have != checksum(packet, src, dst, other) {
		return DropChecksum
	}
	if e.AnyChecksum {
		return DropNone
	}
	return DropChecksumForm
}

func (e *Expect) checkPeer(src netip.Addr, ttl int) Drop {
	limited := e.CheckUnicastSource || slices.ContainsFunc(e.Peers, func(p Peer) bool { return p.MinTTL > 0 || p.MaxTTL > 0 })
	if len(e.Peers) == 0 || !limited {
		return DropNone
	}
	at := slices.IndexFunc(e.Peers, func(p Peer) bool { return bare(p.Address) == src })
	if at < 0 {
		return DropSource
	}
	if p := e.Peers[at]; ttl < p.MinTTL || p.MaxTTL > 0 && ttl > p.MaxTTL {
		return DropPeerTTL
	}
	return DropNone
}

func (l *AddressList) check(a Advertisement) Drop {
	if l.Skip || l.equal(a) {
		return DropNone
	}
	common := slices.ContainsFunc(a.Addresses, func(addr netip.Addr) bool { return contains(l.Addresses, addr) })
	switch {
	case !common && len(l.Addresses) > 0 && len(a.Addresses) > 0:
		return DropVRIDCollision
	case l.Strict && a.Priority != PriorityOwner:
		return DropAddressList
	case len(a.Addresses) == 0:
		return DropAddressList // RFC 9568 section 5.2.5: a count of 0 is ignored
	}
	return DropNone
}

func contains(all []netip.Addr, addr netip.Addr) bool {
	return slices.ContainsFunc(all, func(a netip.Addr) bool { return bare(a) == bare(addr) })
}

// equal reports whether both lists have the same addresses.
func (l *AddressList) equal(a Advertisement) bool {
	if len(a.Addresses) != len(l.Addresses) {
		return false
	}
	for _, addr := range a.Addresses {
		if !contains(l.Addresses, addr) {
			return false
		}
	}
	return !slices.ContainsFunc(l.Addresses, func(own netip.Addr) bool { return !contains(a.Addresses, own) })
}

// Mismatches returns how a packet that Check accepted differs from the configuration. It treats a
// packet of priority 0 like any other.
func (e *Expect) Mismatches(a Advertisement) []Mismatch {
	var found []Mismatch
	if !e.Addresses.Skip && !e.Addresses.equal(a) {
		found = append(found, MismatchAddresses)
	}
	if a.Interval != e.Interval {
		found = append(found, MismatchInterval)
	}
	return found
}
