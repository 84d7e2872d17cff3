package placement

import (
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip"
)

// Source selects source addresses so that this node's connections never use a virtual address.
// advertise is this node's HOST:PORT, and virtual reports whether an address is virtual.
func Source(advertise string, virtual func(netip.Addr) bool) vip.Source {
	s := vip.Source{Virtual: virtual}
	if a, err := netip.ParseAddrPort(advertise); err == nil {
		s.Preferred = a.Addr().Unmap()
	}
	return s
}

// Virtuals tells virtual addresses from others. It keeps an index of the last file and state, because callers ask
// about every address of the machine. The zero value is ready for use.
type Virtuals struct{ last atomic.Pointer[virtualIndex] }

type virtualIndex struct {
	file   *config.Config
	state  *state.State
	sorted []netip.Addr
}

// Has reports whether an address is one of this node's file or, if s is not nil, of the cluster's.
func (v *Virtuals) Has(ip netip.Addr, c *config.Config, s *state.State) bool {
	x := v.last.Load()
	if x == nil || x.file != c || x.state != s {
		all := FileAddresses(c)
		if s != nil {
			all = append(all, s.VirtualAddresses()...)
		}
		slices.SortFunc(all, netip.Addr.Compare)
		x = &virtualIndex{c, s, slices.Clone(slices.Compact(all))}
		v.last.Store(x)
	}
	_, found := slices.BinarySearchFunc(x.sorted, ip, netip.Addr.Compare)
	return found
}
