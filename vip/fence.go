package vip

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Fence names the addresses that this node must not answer for while it does not own them, not even
// through a NAT rule or a local route. It replaces the previous list and never blocks. It needs
// KeeperConfig.Fence. The caller must not modify addrs afterwards.
func (h *Holding) Fence(addrs []Address) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	if !slices.Equal(addrs, h.fenced) {
		h.k.wake()
	}
	h.fenced = addrs
}

// Mute is Fence for addresses that another interface has, and that are in no Set. They stay there, so that a
// program can bind them, but do not answer on their own link unless this Holding owns.
func (h *Holding) Mute(addrs []Address) {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	if !slices.Equal(addrs, h.muted) {
		h.k.wake()
	}
	h.muted = addrs
}

// fence gives the guard the fences of all Holdings, and returns when to try again, or never. Owned
// addresses have theirs too, so that a release leaves no gap.
func (k *Keeper) fence(now time.Duration) time.Duration {
	if k.cfg.Fence == nil {
		return never
	}
	links := make(map[netip.Addr]int, len(k.loop.fenced))
	k.mu.Lock()
	for _, h := range k.holdings {
		for _, a := range h.fenced {
			if _, unarmed := k.inherited[a.Addr()]; unarmed {
				continue // a fence would silence it
			}
			// The frames of a virtual MAC address pass its parent too. A link-local address is not the parent's.
			ip, l := a.Prefix.Addr(), k.mirror.link(a.Carrier())
			if l != nil && !h.ended && (k.mirror.foreign[ip] == 0 || k.unguarded(l, ip) == "") && (a.Base == "" || !isLinkLocal(ip)) {
				links[guardAddr(ip, l.Index)] = l.Index
			}
		}
		for _, a := range h.muted {
			if l := k.mirror.link(a.Carrier()); l != nil && !h.ended && !h.own {
				links[guardAddr(a.Addr(), l.Index)] = l.Index
			}
		}
	}
	k.mu.Unlock()
	if k.loop.fenced != nil && maps.Equal(links, k.loop.fenced) {
		return never
	}
	err := k.cfg.Fence(links)
	if k.setErr("guarding absent addresses", err); err != nil {
		k.loop.fenced = nil
		return now + maxBackoff
	}
	k.loop.fenced = links
	return never
}
