package vrrp

import "slices"

// This file passes the instances between a keepalived on this machine and the virtual routers, unnoticed by the peers.

// Inherit makes the next Follow continue the work of a keepalived that has ended as the master of some instances.
// Only the owner's loop may call it.
func (h *Hybrid) Inherit(masters []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.legacy = &legacy{masters}
}

// A legacy is what a keepalived has left.
type legacy struct{ masters []string }

// continueIn gives a new virtual router keepalived's state. It reports whether this node already serves the instance.
func (l *legacy) continueIn(p *virtualRouter, owning bool) (serves bool) {
	p.ownedWithoutVRRP = true // keepalived has waited for the start-up delay
	p.inherited = owning && slices.Contains(l.masters, p.name)
	p.tenure.held = p.inherited
	if p.inherited && p.slot != nil {
		p.slot.Detach() // Attach then keeps the permission
	}
	return p.inherited
}

// Bequeath ends the virtual routers without a resignation, because keepalived advertises from this machine.
// Only the owner's loop may call it, and it must not call Follow afterwards.
func (h *Hybrid) Bequeath() {
	h.each(func(p *virtualRouter) {
		h.silence(p, true)
		p.speaks, p.fault = false, ""
	})
}
