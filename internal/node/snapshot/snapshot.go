// Package snapshot has one immutable reading of a node's state. Hooks, routes, announcers, metrics,
// the dump files and status describe the node from it.
//
// A snapshot is taken when a reader asks, and may be out of date at once. It therefore never
// carries a lease: whatever lets an address answer asks the gate itself.
package snapshot

import (
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip"
)

// A Node is the state of one node.
type Node struct {
	// At is when the reading was complete, as boottime.Now.
	At time.Duration
	// Groups are the ownership groups, the default group first. Cluster is the replicated state, which
	// was read after them. Both are nil without a cluster.
	Groups  []Group
	Cluster *state.State
	// HadLeader is true if the cluster has had a leader since the daemon started.
	HadLeader bool
	// File is the configuration in force. It was read after Cluster, so it is at least as new.
	File   *config.Config
	Checks check.Report
	// Routers are the VRRP routers, by instance.
	Routers map[string]api.VirtualRouter
}

// A Group is the state of one ownership group on a node.
type Group struct {
	ID    string
	Owner owner.View
	// State is the cluster's state with the group's own instances and history. It was read after
	// Owner, as the ownership loop does, so an owner is never shown with an older address list.
	State *state.State
	// Checks is the part of the report that concerns the group.
	Checks    check.Report
	Addresses vip.Status
}
