// Package clientpath finds signs that clients would not reach a service on this node: a wrong listening address,
// a missing default route, packet loss, or a peer that uses another LAN.
// It sends nothing. Each sign is a guess, so it is only reported.
package clientpath

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/node/service"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	lookEvery = 5 * time.Second
	// The NAT rules can be many. They are read again soon only while the operator may be adding one.
	rereadSoon, rereadRarely = 30 * time.Second, 10 * time.Minute
)

// A Report is what a node has found.
type Report struct {
	// Misbound is a socket of a tracked service that should probably be on a virtual address.
	Misbound service.Port `json:"misbound,omitzero"`
	// Routes has an entry for each family of the virtual addresses.
	Routes []DefaultRoute `json:"routes,omitempty"`
	Losses []Loss         `json:"losses,omitempty"`
	// Unadvertised is the address of a pair's node on the LAN that only its peer advertises.
	Unadvertised netip.Addr `json:"unadvertised,omitzero"`
}

// A DefaultRoute says whether a node has one for an address family.
type DefaultRoute struct {
	IPv6    bool `json:"ipv6,omitempty"`
	Missing bool `json:"missing,omitempty"`
}

// A Loss is the share of a node's heartbeats to another that get no reply.
type Loss struct {
	Node    string `json:"node"` // ID
	Percent int    `json:"percent"`
}

// A Host reads this machine's routes and NAT rules, as package doctor does.
type Host interface {
	HasDefaultRoute(six bool) (bool, error)
	MayForward(to []netip.Addr, ports []uint16) bool
}

// A Cluster is a *cluster.Node.
type Cluster interface {
	Known() *state.State
	HeartbeatDatagrams(nodeID string) (sent, answered uint64)
}

// A Config holds the dependencies of a Watcher.
type Config struct {
	Host    Host
	Cluster Cluster
	File    service.File
	// Sockets returns those of the tracked services.
	Sockets func() []service.Port
	// Unadvertised is the method of advertise.Follower.
	Unadvertised func(member string) netip.Addr
	Log          *slog.Logger
}

// A Watcher keeps the Report of one node.
type Watcher struct {
	Config
	report atomic.Pointer[Report]

	// The other fields belong to Run.
	meters    map[string]lossMeter // by node ID
	suspect   service.Port
	forwarded bool
	rereadAt  time.Time
}

// Report returns the newest findings. The caller must not modify them.
func (w *Watcher) Report() Report {
	if w == nil || w.report.Load() == nil {
		return Report{}
	}
	return *w.report.Load()
}

// Run looks until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilAligned(lookEvery)) == nil {
		s := w.Cluster.Known()
		w.report.Store(&Report{Misbound: w.misbound(s), Routes: w.routes(s), Losses: w.losses(s), Unadvertised: w.unadvertised(s)})
	}
}

func (w *Watcher) misbound(s *state.State) service.Port {
	suspect, found := offVirtual(w.Sockets(), w.File.Config(), s)
	if !found || suspect != w.suspect { // a server that starts opens its sockets one by one
		w.suspect, w.rereadAt = suspect, time.Time{}
		return service.Port{}
	}
	if now := time.Now(); !now.Before(w.rereadAt) {
		w.forwarded, w.rereadAt = forwards(w.Host, suspect, s), now.Add(rereadSoon)
		if w.forwarded {
			w.rereadAt = now.Add(rereadRarely)
		}
	}
	if w.forwarded {
		return service.Port{}
	}
	return suspect
}

func (w *Watcher) routes(s *state.State) (all []DefaultRoute) {
	virtual := s.VirtualAddresses()
	for _, six := range []bool{false, true} {
		if !slices.ContainsFunc(virtual, func(ip netip.Addr) bool { return ip.Is6() == six && ip.IsGlobalUnicast() }) {
			continue
		}
		if has, err := w.Host.HasDefaultRoute(six); err != nil {
			w.Log.Debug("cannot look up the default route", "error", err)
		} else {
			all = append(all, DefaultRoute{IPv6: six, Missing: !has})
		}
	}
	return all
}

func (w *Watcher) losses(s *state.State) (all []Loss) {
	before := w.meters
	w.meters = make(map[string]lossMeter)
	for _, n := range s.SortedNodes() {
		w.meters[n.ID] = before[n.ID].step(w.Cluster.HeartbeatDatagrams(n.ID))
		if percent := w.meters[n.ID].percent(); percent > 0 {
			all = append(all, Loss{n.ID, percent})
		}
	}
	return all
}

// unadvertised looks only at a pair, because three nodes may have a direct link between each two.
func (w *Watcher) unadvertised(s *state.State) netip.Addr {
	if both := s.SortedNodes(); len(both) == 2 {
		return cmp.Or(w.Unadvertised(both[0].Address), w.Unadvertised(both[1].Address))
	}
	return netip.Addr{}
}
