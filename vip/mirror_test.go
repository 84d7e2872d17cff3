package vip

import (
	"net/netip"
	"testing"
)

func TestMirrorCountsForeignCopies(t *testing.T) {
	foreign := KernelAddress{Prefix: netip.MustParsePrefix("10.0.0.50/24")}
	ours := KernelAddress{Prefix: foreign.Prefix, Protocol: AddrProtocol}
	m := newMirror([]Link{{Index: 1, Addresses: []KernelAddress{foreign}}, {Index: 2}})
	for i, c := range []struct {
		kind       EventKind
		address    KernelAddress
		link, want int
	}{
		{AddressAdded, foreign, 2, 2}, {AddressAdded, foreign, 2, 2}, {AddressAdded, ours, 2, 1}, {AddressRemoved, ours, 2, 1},
		{AddressAdded, foreign, 2, 2}, {LinkRemoved, KernelAddress{}, 1, 1}, {AddressRemoved, foreign, 1, 1}, {AddressRemoved, foreign, 2, 0},
	} {
		m.apply(Event{Kind: c.kind, Link: Link{Index: c.link}, Address: c.address})
		if m.foreign[foreign.Prefix.Addr()] != c.want || len(m.foreign) != min(c.want, 1) {
			t.Fatalf("after event %d: %v, want %d copies", i, m.foreign, c.want)
		}
	}
}
