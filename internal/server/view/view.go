package view

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
)

// A Node is the part of cluster.Node that only reads this node's copy of the cluster.
type Node interface {
	Self() store.Identity
	Phase() string
	State() *state.State
	LastKnownState() *state.State
	Changed() <-chan struct{}
	Suffrages() map[string]cluster.Suffrage
	SuffragesIn(group string) map[string]cluster.Suffrage
}

// A Quorum is the part of quorum.Watch that only reads.
type Quorum interface {
	State() (text string, noneCan bool)
	Lost() bool
	Leaderless(now time.Duration) time.Duration
}

// Sources are what a View reads. A daemon without a cluster has only File.
type Sources struct {
	Node    Node
	Groups  func() []Group
	File    func() *config.Config
	Reports interface{ Seen() map[string]health.Seen }
	Quorum  Quorum
	// Tiebreaker is nil on a shared witness.
	Tiebreaker interface{ Status() *api.Tiebreak }
}

// A View answers questions about the groups and the members from what this node knows. It has no state of its own.
type View struct{ from Sources }

// New returns a view of the sources.
func New(from Sources) *View { return &View{from} }

// Groups returns the ownership groups on this node, the default group first.
func (v *View) Groups() []Group { return v.from.Groups() }

// Reports returns the members' health reports, by node ID.
func (v *View) Reports() map[string]health.Seen { return v.from.Reports.Seen() }

// File returns the configuration as last read.
func (v *View) File() *config.Config { return v.from.File() }

// Await tests done after each change of the node, and reports whether it held within limit.
func (v *View) Await(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for changed := v.from.Node.Changed(); !done(); changed = v.from.Node.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// SettlePoll is the pause of a wait for something that signals no change.
const SettlePoll = 20 * time.Millisecond
