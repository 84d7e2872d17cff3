package gates

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/vip"
)

// ungated are the addresses that every node has on its loopback. No gate covers them, and no set adds them.
type ungated struct {
	is map[netip.Addr]bool
	// wanted are those of the last Set.
	wanted []vip.Address
}

// Ungate names the addresses for which a cloud provider selects the machine. The next Set leaves them out.
func (hs *Holdings) Ungate(addresses map[netip.Addr]bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.ungated.is = addresses
}

// setAside notes the ungated addresses of a list, and returns the others.
func (hs *Holdings) setAside(all []vip.Address) (gated []vip.Address) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	u := &hs.ungated
	if u.wanted = nil; len(u.is) == 0 {
		return all
	}
	for _, a := range all {
		if u.is[a.Addr()] {
			u.wanted = append(u.wanted, a)
		} else {
			gated = append(gated, a)
		}
	}
	return gated
}

func (hs *Holdings) hasUngated() bool {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return len(hs.ungated.wanted) > 0
}

// withUngated adds the ungated addresses to a status. For hooks and the history they are up on the owner alone.
func (hs *Holdings) withUngated(st vip.Status) vip.Status {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	state := vip.StateAbsent
	if st.Own {
		state = vip.StatePresent
	}
	st.Addresses = slices.Grow(st.Addresses, len(hs.ungated.wanted))
	for _, a := range hs.ungated.wanted {
		st.Addresses = append(st.Addresses, vip.AddressStatus{Address: a, Wanted: true, State: state, Present: st.Own})
	}
	return st
}
