package vrrpcompat

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// An HMAC authenticates advertisements with a trailer (draft-cassen-vrrp-auth-hmac, as in
// keepalived from 2.4.2). All routers of a virtual router share the keys. The zero value disables
// authentication.
type HMAC struct {
	Keys []Key
	// Active is the ID of the signing key. The other keys only verify.
	Active uint8
	Mode   HMACMode
	// Window is the maximum difference between two routers' clocks. Advertisements dated further in
	// the past or future are dropped. With 0, only their order is checked.
	Window time.Duration
}

// A Key is a shared secret of 32 to 64 bytes, with an ID from 1 to 255.
type Key struct {
	ID     uint8
	Secret string
}

// An HMACMode allows keys to be rolled out to one router at a time.
type HMACMode uint8

const (
	// HMACEnforce signs advertisements and drops unsigned ones.
	HMACEnforce HMACMode = iota
	// HMACPermissive signs advertisements and accepts unsigned ones.
	HMACPermissive
	// HMACReceiveOnly does not sign advertisements, and accepts unsigned ones.
	HMACReceiveOnly
)

const (
	// hmacSHA256 is the type of the trailer: HMAC-SHA256, of which 16 bytes are sent.
	hmacSHA256 = 1
	hmacLen    = 16
	// trailerLen: type, key, two reserved bytes, sequence number, HMAC.
	trailerLen = 12 + hmacLen
)

func (h *HMAC) secret(id uint8) (string, bool) {
	i := slices.IndexFunc(h.Keys, func(k Key) bool { return k.ID == id })
	if i < 0 {
		return "", false
	}
	return h.Keys[i].Secret, true
}

// digest covers a pseudo-header that identifies the sender, and the packet up to the HMAC. The
// checksum counts as 0, because over IPv6 it is calculated last.
func digest(secret string, packet []byte, src netip.Addr) []byte {
	src = bare(src)
	header := [20]byte{4, packet[0] >> 4, packet[1]}
	if src.Is6() {
		header[0] = 6
	}
	copy(header[4:], src.AsSlice())
	m := hmac.New(sha256.New, []byte(secret))
	m.Write(header[:])
	m.Write(packet[:6])
	m.Write([]byte{0, 0})
	m.Write(packet[8:])
	m.Write(make([]byte, hmacLen))
	return m.Sum(nil)[:hmacLen]
}

// Seal appends the HMAC trailer to an encoded advertisement from src to dst. seq comes from
// [Sequence.Next]. Without an active key, or with HMACReceiveOnly, it returns packet unchanged.
func (h *HMAC) Seal(packet []byte, src, dst netip.Addr, seq uint64) []byte {
	secret, ok := h.secret(h.Active)
	if !ok || h.Mode == HMACReceiveOnly {
		return packet
	}
	packet = append(packet, hmacSHA256, h.Active, 0, 0)
	packet = binary.BigEndian.AppendUint64(packet, seq)
	packet = append(packet, digest(secret, packet, src)...)
	if src, dst = bare(src), bare(dst); src.Is6() { // the IPv6 checksum covers the trailer
		binary.BigEndian.PutUint16(packet[6:], checksum(packet, src, dst, ChecksumPseudoHeader))
	}
	return packet
}

// check verifies the trailer that follows the first length bytes of a packet, if there is one, and
// returns its sequence number.
func (h *HMAC) check(packet []byte, length int, src netip.Addr) (seq uint64, drop Drop) {
	switch {
	case len(h.Keys) == 0:
		return 0, DropNone
	case len(packet) != length+trailerLen: // padding, or nothing
		if h.Mode == HMACEnforce {
			return 0, DropUnsigned
		}
		return 0, DropNone
	}
	trailer := packet[length:]
	secret, ok := h.secret(trailer[1])
	if !ok || trailer[0] != hmacSHA256 || trailer[2] != 0 || trailer[3] != 0 ||
		!hmac.Equal(digest(secret, packet[:len(packet)-hmacLen], src), trailer[trailerLen-hmacLen:]) {
		return 0, DropHMAC
	}
	return binary.BigEndian.Uint64(trailer[4:]), DropNone
}

// A Sequence numbers the advertisements that a router signs, and detects replays among those it
// receives. A number is a timestamp: seconds since 1970 in the upper 32 bits, then 1/65536 s, then
// a counter. Numbers are compared as serial numbers (RFC 1982). The zero value is ready to use.
type Sequence struct {
	said  uint64
	heard map[netip.Addr]uint64
}

// maxSenders limits the senders whose numbers are remembered. Only holders of a key count.
const maxSenders = 64

func sequenceOf(t time.Time) uint64 {
	return uint64(uint32(t.Unix()))<<32 | uint64(t.Nanosecond())<<16/uint64(time.Second)<<16
}

func after(a, b uint64) bool { return int64(a-b) > 0 }

// far reports whether a number's timestamp is outside the window around now.
func (h *HMAC) far(now time.Time, seq uint64) bool {
	apart := time.Duration(int32(uint32(now.Unix())-uint32(seq>>32))) * time.Second
	return h.Window > 0 && (apart > h.Window || apart < -h.Window)
}

// Next returns the number for the next advertisement. Numbers increase, unless the clock was set
// back by more than the window.
func (s *Sequence) Next(h *HMAC, now time.Time) uint64 {
	switch clock := sequenceOf(now); {
	case s.said == 0, after(clock, s.said), h.far(now, s.said):
		s.said = clock
	default:
		s.said++
	}
	return s.said
}

// Admit checks the sequence number of a signed advertisement. It returns DropStale, DropReplay or
// DropNone.
func (s *Sequence) Admit(h *HMAC, now time.Time, from netip.Addr, seq uint64) Drop {
	if h.far(now, seq) {
		return DropStale
	}
	last, known := s.heard[from]
	if known && !h.far(now, last) && !after(seq, last) {
		return DropReplay
	}
	if s.heard == nil || !known && len(s.heard) >= maxSenders {
		s.heard = make(map[netip.Addr]uint64)
	}
	s.heard[from] = seq
	return DropNone
}
