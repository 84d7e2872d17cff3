package group

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// simVIP is the address that all hosts want to have, where there is one group.
var simVIP = netip.MustParseAddr("192.0.2.10")

// A simGate is what a host's kernel knows of a group: addresses, for which it answers while
// the deadline that some process stored is ahead of the host's clock.
type simGate struct {
	deadline time.Duration // by the host's clock
	carried  time.Duration // the end of a carried lease, likewise
	vips     []netip.Addr
	// since is from when on each address has been answered for, true time.
	since map[netip.Addr]time.Duration
}

func (g *simGate) until() time.Duration { return max(g.deadline, g.carried) }

// kernel changes what the kernel knows of a group.
func (h *simHost) kernel(group string, change func(*simGate)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.gates[group]
	if g == nil {
		g = &simGate{since: map[netip.Addr]time.Duration{}}
		h.gates[group] = g
	}
	now := h.trueNow()
	h.expireLocked(g, now)
	change(g)
	valid := h.trueAt(g.until()) > now
	for ip := range g.since {
		if !valid || !slices.Contains(g.vips, ip) {
			h.endLocked(g, ip, now)
		}
	}
	for _, ip := range g.vips {
		if _, answers := g.since[ip]; valid && !answers {
			g.since[ip] = now
			h.takes++
		}
	}
}

// setDeadline is the store into the kernel's map.
func (h *simHost) setDeadline(group string, d time.Duration) {
	h.kernel(group, func(g *simGate) { g.deadline = d })
}

// expireLocked ends what the clock has ended since the kernel was looked at.
func (h *simHost) expireLocked(g *simGate, now time.Duration) {
	if end := h.trueAt(g.until()); end <= now {
		for ip := range g.since {
			h.endLocked(g, ip, end)
		}
	}
}

func (h *simHost) endLocked(g *simGate, ip netip.Addr, at time.Duration) {
	h.held += at - g.since[ip]
	h.holds = append(h.holds, netlab.Hold{VIP: ip, Holder: h.name, From: g.since[ip], To: at})
	delete(g.since, ip)
}

// collect returns the holds up to now that may overlap one not yet seen, and
// forgets those that are over.
func (h *simHost) collect() []netlab.Hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.trueNow()
	for _, g := range h.gates {
		h.expireLocked(g, now)
	}
	out := h.holds
	h.holds = nil
	for _, g := range h.gates {
		for ip, from := range g.since {
			out = append(out, netlab.Hold{VIP: ip, Holder: h.name, From: from, To: now})
		}
	}
	return out
}

// answers tells whether the host answers now.
func (h *simHost) answers() bool { return h.answersFor(simVIP) }

func (h *simHost) answersFor(ip netip.Addr) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.trueNow()
	for _, g := range h.gates {
		if h.trueAt(g.until()) > now && slices.Contains(g.vips, ip) {
			return true
		}
	}
	return false
}
