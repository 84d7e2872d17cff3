package status

import (
	"context"
	"net/netip"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// This file has the interfaces through which the package sees the node. None of their methods changes the cluster.

// A Node is the part of cluster.Node that only reads.
type Node interface {
	view.Node
	Advertise() string
	Removal() string
	Groups() []string
	GroupName(id string) string
	Reports() []cluster.SeenReport
	Findings() []identity.Finding
	FencedOut() *identity.Finding
	HeartbeatPath(nodeID string) string
	// Probe sends only a greeting.
	Probe(ctx context.Context, which func(id string) bool) map[string]bool

	LogFault() string
	CacheFault() string
	ClockFault(nodeID string) error
	ReturnedNodes() []state.LostNode
	OtherClusters() map[string]cluster.Hello
	RotationWaits(fingerprint string) string
	Secret() pki.Secret
	External() *pki.External
}

// A Resolver is the part of placement.Resolver that a status shows.
type Resolver interface {
	ResolveWithVMACs([]state.Instance) []placement.Placement
	LostAddresses() []string
	Warnings() []string
}

// Conflicts is the part of conflict.Detector that a status shows.
type Conflicts interface {
	Recent() (recent []api.Conflict, total uint64)
	DuplicateIPs() []api.Conflict
}

// Outages is the part of outage.Log that completes the history.
type Outages interface {
	Completed(group string, moves []state.Move) []state.Move
	Entries(group string, moves []state.Move) []state.Move
	WithNotes(state.Move) state.Move
}

// VirtualRouters reports the status of virtual routers. names maps VRRP source addresses to node names.
type VirtualRouters interface {
	Status(names map[netip.Addr]string) []api.VirtualRouter
}

// Observers are the parts that follow ownership.
type Observers interface {
	// HookRuns returns the last run of each hook.
	HookRuns() []api.Hook
	// Problems returns the problems with routes, rules and static addresses.
	Problems() []string
}
