package vip

import "net/netip"

// Retain keeps these addresses in the kernel after a release, so that their sockets keep working. It
// replaces the previous set and never blocks. It adds and announces nothing, and the addresses stay
// armed under the shut gate. An address is removed anyway when it leaves the list, and when Run ends.
//
// Use it only with a Guard that filters packets: WaitReleased also waits for retained addresses.
func (h *Holding) Retain(addrs []netip.Addr) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	if h.k.closing || h.ended {
		return
	}
	h.retained = make(map[netip.Addr]bool, len(addrs))
	for _, a := range addrs {
		h.retained[a] = true
	}
	h.set(h.wanted)
}

// isRetained is called with mu held.
func (e *entry) isRetained() bool { return e.listed && e.h.retained[e.addr()] }

// refreshes reports whether any lifetime of the Holding may be renewed. It is called with mu held.
func (h *Holding) refreshes() bool { return h.lifeAt > 0 && (h.valid || len(h.retained) > 0) }
