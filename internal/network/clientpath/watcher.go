// Package clientpath finds signs that clients would not reach a service on this node: a wrong listening address,
// a missing default route, packet loss, a peer that uses another LAN, or one that is not reached where it advertises.
// It sends no probe. Each sign is a guess, so it is only reported. The Report also carries the wrong deliveries of a routed pair.
package clientpath

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/wait"
)

const lookEvery = 5 * time.Second

// A Report is what a node has found.
type Report struct {
	// Routes has an entry for each family of the virtual addresses.
	Routes []DefaultRoute `json:"routes,omitempty"`
	Losses []Loss         `json:"losses,omitempty"`
	// OtherLANs are the members' LANs that this node is on and does not advertise.
	OtherLANs []advertise.OtherLAN `json:"other_lans,omitempty"`
	Cards     cards.Report         `json:"cards,omitzero"`
	Detours   []Detour             `json:"detours,omitempty"`
	// Untranslated is set if a member has a detour to this node, and NAT cannot be the reason: this node has both the
	// address of the detour and the advertised one.
	Untranslated bool `json:"untranslated,omitempty"`
	// DownLink names the interface with the advertised address, while that is down or has no carrier.
	DownLink string `json:"down_link,omitempty"`
	// Misdelivered names the groups that this node of a routed pair owns, and whose clients reach only its peer.
	Misdelivered []string `json:"misdelivered,omitempty"`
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

// A Host reads this machine's routes, as package doctor does.
type Host interface {
	HasDefaultRoute(six bool) (bool, error)
}

// A Cluster is a *cluster.Node.
type Cluster interface {
	LastKnownState() *state.State
	HeartbeatDatagrams(nodeID string) (sent, answered uint64)
	Detour(nodeID string) string
}

// A Config holds the dependencies of a Watcher.
type Config struct {
	Host    Host
	Cluster Cluster
	// Self is this node's ID, and OtherLANs the method of its advertise.Follower.
	Self      string
	OtherLANs func(others []state.NodeRecord) []advertise.OtherLAN
	// Cards judges the layout of the network cards.
	Cards func(context.Context) cards.Report
	// Reports returns the members' newest findings. IsOwn reports whether this machine has the host of a HOST:PORT.
	Reports func() []Report
	IsOwn   func(address string) bool
	// DownLink returns Report.DownLink.
	DownLink func() string
	// Misdelivered returns Report.Misdelivered.
	Misdelivered func() []string
	Log          *slog.Logger
}

// A Watcher keeps the Report of one node.
type Watcher struct {
	Config
	report atomic.Pointer[Report]

	// The other fields belong to Run.
	meters        map[string]lossMeter   // the key is a node ID
	detourWatches map[string]detourWatch // the key is a node ID
	lastLANs      []advertise.OtherLAN
}

// Report returns the newest findings. The caller must not modify them.
func (w *Watcher) Report() Report {
	if w == nil || w.report.Load() == nil {
		return Report{}
	}
	r := *w.report.Load()
	r.Misdelivered = w.Misdelivered() // the end of an outage must not wait for the next look
	return r
}

// Run looks until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilAligned(lookEvery)) == nil {
		s := w.Cluster.LastKnownState()
		lans := w.otherLANs(s)
		w.report.Store(&Report{
			Routes: w.routes(s), Losses: w.losses(s), OtherLANs: lans, Cards: w.Cards(ctx),
			Detours: w.detours(s), Untranslated: w.untranslated(s), DownLink: w.DownLink(),
		})
	}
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
