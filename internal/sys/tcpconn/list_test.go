package tcpconn

import (
	"net/netip"
	"slices"
	"testing"
)

func TestFilteredListsJoinToTheWhole(t *testing.T) {
	all := make([]Conn, 3*partSize)
	for i := range all {
		all[i].Remote = netip.AddrPortFrom(netip.IPv6Loopback(), uint16(i))
	}
	for _, cut := range []int{0, 1, partSize + 1, len(all)} {
		low := Filter(all, func(c Conn) bool { return int(c.Remote.Port()) < cut })
		high := Filter(all, func(c Conn) bool { return int(c.Remote.Port()) >= cut })
		if len(low) != cut || !slices.Equal(Join(low, nil, high), all) {
			t.Errorf("a cut at %d gives %d and %d connections, or another order", cut, len(low), len(high))
		}
	}
}
