package cloud

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/vip"
)

// reconnectWithin is how long a live peer gets to be heard again after this node's LocalEndpoint has returned.
// Routes, neighbour entries and connections come back later than the link.
const reconnectWithin = 15 * time.Second

// A LocalEndpoint is this node's end of the way to its peer: an address that it has had on a running network card.
// The zero value is never lost. Its methods have no effects.
type LocalEndpoint struct {
	Addr netip.Addr
	Link string
	// Lost means that no running interface has the address now.
	Lost bool
	// lostAt is when the last loss was seen, and doubtUntil is reconnectWithin after its end.
	lostAt, doubtUntil time.Duration
}

// RunningLink returns the running interface that has an address.
func RunningLink(links []vip.Link, addr netip.Addr) (vip.Link, bool) {
	for _, l := range links {
		if l.Running && slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Addr() == addr }) {
			return l, true
		}
	}
	return vip.Link{}, false
}

// See takes the machine's present interfaces.
func (e LocalEndpoint) See(now time.Duration, links []vip.Link) LocalEndpoint {
	switch _, works := RunningLink(links, e.Addr); {
	case !e.Addr.IsValid():
	case !works && !e.Lost:
		e.Lost, e.lostAt = true, now
	case works && e.Lost:
		e.Lost, e.doubtUntil = false, now+reconnectWithin
	}
	return e
}

// Explains reports whether the loss of the LocalEndpoint explains the peer's silence. It does not if this process has never heard
// a leader, or has heard the peer on another way since.
func (e LocalEndpoint) Explains(now time.Duration, v pair.View) bool {
	heardSince := now-v.Silence > e.lostAt+v.Pace
	return (e.Lost || now < e.doubtUntil) && v.Leader != "" && !heardSince
}
