package outage

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// WithoutIdleMoves returns the history of one group of a migrated site, without the planned changes of its owner
// while keepalived had all addresses. They moved nothing. speaksVRRP says whether the group still speaks VRRP.
func WithoutIdleMoves(history []api.Move, speaksVRRP bool) (out []api.Move) {
	lastVRRP := -1
	for i, m := range history {
		if m.VRRP {
			lastVRRP = i
		}
	}
	returns := func(i int) bool {
		return i >= 0 && i < len(history) && cause.Of(history[i].Reason) == cause.KeepalivedBack
	}
	outside := false
	for i, m := range history {
		if m.VRRP {
			outside = !slices.ContainsFunc(strings.Split(m.To, ","), isMember)
		}
		if sameMachine := m.VRRP && (returns(i-1) || returns(i+1)); sameMachine {
			m.From = ""
		}
		why := cause.Of(m.Reason)
		// The entry that ends keepalived's time can be missing, and must not hide all later moves.
		keepalivedServes := outside && (i < lastVRRP || speaksVRRP)
		foundsBesideKeepalived := why == cause.First && i+1 < len(history) && history[i+1].VRRP
		idle := !m.Loss && why.Kind() == cause.Planned && (keepalivedServes || foundsBesideKeepalived || returns(i))
		if !idle {
			out = append(out, m)
		}
	}
	return out
}

// WithoutIdleGaps clears the figures of the moves within the cluster while routers outside it had all addresses.
// Clients noticed none of those moves. All instances of the group must speak VRRP, or none any more.
func WithoutIdleGaps(history []api.Move, speaksVRRP bool) []api.Move {
	history = slices.Clone(history)
	outside := false
	for i := range history {
		m := &history[i]
		switch {
		case m.VRRP:
			outside = !slices.ContainsFunc(strings.Split(m.To, ","), isMember)
		case !outside || m.Loss:
		case speaksVRRP || slices.ContainsFunc(history[i:], func(later api.Move) bool { return later.VRRP }):
			m.Gap, m.GapLeast, m.Failing = 0, 0, 0
		}
	}
	return history
}

// isMember reports whether a master in the history is a node. Other routers are named by their address.
func isMember(master string) bool {
	_, err := netip.ParseAddr(master)
	return err != nil
}
