package vrrpcompat

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"
	"time"
)

// theKey has the bytes 0 to 31.
func theKey() string {
	b := make([]byte, 32)
	for i := range b {
		b[i] = byte(i)
	}
	return string(b)
}

// TestHMACVectors has the examples of draft-cassen-vrrp-auth-hmac: router 51, priority 200.
func TestHMACVectors(t *testing.T) {
	const seq = 0x6800000080000000
	h := HMAC{Keys: []Key{{1, theKey()}}, Active: 1}
	for _, tt := range []struct{ name, src, dst, vip, want string }{
		{"IPv4", "198.51.100.10", "192.0.2.10", "192.0.2.100",
			"3133c80100644402c0000264" + "010100006800000080000000" + "1b84bc4e8e43892dc6d98448f8ee2265"},
		{"IPv6", "fe80::10", "fe80::20", "fe80::100",
			"3133c8010064a2e9fe800000000000000000000000000100" + "010100006800000080000000" + "c8c56146ebfd66ee10ec4d8186461b78"},
	} {
		src, dst, vip := netip.MustParseAddr(tt.src), netip.MustParseAddr(tt.dst), netip.MustParseAddr(tt.vip)
		packet, err := Advertisement{Version: V3, VRID: 51, Priority: 200, Interval: time.Second, Addresses: []netip.Addr{vip}}.Append(nil, src, dst, ChecksumPlain)
		if err != nil {
			t.Fatal(err)
		}
		packet = h.Seal(packet, src, dst, seq)
		if got := hex.EncodeToString(packet); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
		e := Expect{Version: V3, VRID: 51, IPv6: src.Is6(), Checksum: ChecksumPlain, HMAC: h, Interval: time.Second, Peers: []Peer{{Address: src}}}
		e.Addresses.Addresses = []netip.Addr{vip}
		check := func(b []byte, src netip.Addr) (Advertisement, Drop) {
			return e.Check(Datagram{Payload: b, Source: src, Destination: dst, TTL: 64})
		}
		if a, drop := check(packet, src); drop != DropNone || a.Sequence != seq {
			t.Errorf("%s: %v, sequence %x", tt.name, drop, a.Sequence)
		}
		// Whatever is changed is noticed, and who says it counts.
		for i := range packet {
			changed := bytes.Clone(packet)
			changed[i] ^= 0x40
			if _, drop := check(changed, src); drop == DropNone {
				t.Errorf("%s: byte %d may be changed", tt.name, i)
			}
		}
		if _, drop := check(packet, src.Next()); drop != DropHMAC {
			t.Errorf("%s: from another router: %v", tt.name, drop)
		}
		// What is not signed, and what a router does that is not to sign yet.
		plain := packet[:len(packet)-trailerLen]
		if _, drop := check(plain, src); drop != DropUnsigned {
			t.Errorf("%s: not signed: %v", tt.name, drop)
		}
		for _, mode := range []HMACMode{HMACPermissive, HMACReceiveOnly} {
			e.HMAC.Mode = mode
			if _, drop := check(packet, src); drop != DropNone {
				t.Errorf("%s, mode %d: signed: %v", tt.name, mode, drop)
			}
			if _, drop := check(packet, src.Next()); drop != DropHMAC {
				t.Errorf("%s, mode %d: signed by another: %v", tt.name, mode, drop)
			}
		}
		if got := e.HMAC.Seal(bytes.Clone(plain), src, dst, seq); !bytes.Equal(got, plain) {
			t.Errorf("%s: receive-only signs", tt.name)
		}
	}
}

func TestHMACSequenceRejectsReplays(t *testing.T) {
	from, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	now := time.Unix(1_800_000_000, 500_000_000)
	h := HMAC{Window: 5 * time.Second}
	var sender, receiver Sequence
	first := sender.Next(&h, now)
	if first != 1_800_000_000<<32|0x8000<<16 {
		t.Errorf("first number %x", first)
	}
	second := sender.Next(&h, now) // in the same instant
	for _, tt := range []struct {
		name string
		at   time.Duration
		from netip.Addr
		seq  uint64
		want Drop
	}{
		{"a first one", 0, from, first, DropNone},
		{"the same again", 0, from, first, DropReplay},
		{"the next", 0, from, second, DropNone},
		{"an older one", 0, from, first, DropReplay},
		{"of another router", 0, other, first, DropNone},
		{"kept for long", 6 * time.Second, from, second + 1, DropStale},
		{"of the future", -6 * time.Second, from, second + 1, DropStale},
		{"after the sender's clock was put right", 10 * time.Second, from, sequenceOf(now.Add(6 * time.Second)), DropNone},
	} {
		if got := receiver.Admit(&h, now.Add(tt.at), tt.from, tt.seq); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
	// A clock that is put back by little does not make old numbers, and one that was wrong
	// for long is believed again.
	if got := sender.Next(&h, now.Add(-3*time.Second)); got != second+1 {
		t.Errorf("put back by 3 s: %x", got)
	}
	if got, want := sender.Next(&h, now.Add(-time.Hour)), sequenceOf(now.Add(-time.Hour)); got != want {
		t.Errorf("put back by an hour: %x, want %x", got, want)
	}
	// Without a window only the order counts.
	var monotonic HMAC
	if got := receiver.Admit(&monotonic, now.Add(time.Hour), other, first+1); got != DropNone {
		t.Errorf("late, without a window: %v", got)
	}
	if got := receiver.Admit(&monotonic, now.Add(2*time.Hour), other, first); got != DropReplay {
		t.Errorf("again, without a window: %v", got)
	}
	if got, want := sender.Next(&monotonic, now.Add(-48*time.Hour)), sequenceOf(now.Add(-time.Hour))+1; got != want {
		t.Errorf("put back by two days, without a window: %x, want %x", got, want)
	}
}
