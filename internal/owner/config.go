package owner

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A RaftGroup is the part of a group.Group that the ownership loop needs.
type RaftGroup interface {
	Status() group.Status
	Prepare(ctx context.Context, to string) error
	Transfer(ctx context.Context, to, reason string, manual bool) error
	// HasLog reports whether a node has stored all committed entries.
	HasLog(nodeID string) bool
	RefreshLease()
	LastAck(nodeID string) (time.Duration, bool)
	LastRelease() (group.Release, time.Duration)
	HeardLeaders() [2]group.HeardLeader
	// Changed returns a channel that is closed when the group's state or status changes.
	Changed() <-chan struct{}
}

// Members is the part of a cluster.Node that the ownership loop needs.
type Members interface {
	State() *state.State
	Changed() <-chan struct{}
	Self() store.Identity
	// LogFault returns why this node cannot apply the replicated log, or "".
	LogFault() string
}

// A Gate lets the kernel answer for the addresses in one term and until a deadline. It combines the
// group's gates of package vip. Shut and Settle return once the kernel has complied.
type Gate interface {
	Term() (uint64, bool)
	Open(term uint64) bool
	Renew(term uint64, until time.Duration)
	Shut()
	Settle()
}

func isOpenIn(g Gate, term uint64) bool {
	open, ok := g.Term()
	return ok && open == term
}

// A Keeper adds and removes the addresses. It combines the group's vip.Holding values.
type Keeper interface {
	Set(vip.Wanted)
	WaitReleased(context.Context) error
	Status() vip.Status
	Changed() <-chan struct{}
	Announce(reason string)
	// Waits reports whether an address stays down because Consent vetoes it.
	Waits(netip.Addr) bool
}

// Consent is VRRP's veto. It can keep an address down that the lease permits.
type Consent interface {
	// Follow applies the replicated state.
	Follow(s *state.State, owning bool)
	// Decide reports whether this node owns the group. out lists the instances that an owner leaves
	// out. successor is true if another member takes over.
	Decide(own, successor bool, out []string)
}

// Resolved is a group's configuration resolved against this node's interfaces.
type Resolved struct {
	Addresses []vip.Address
	Schedule  vip.Schedule
	// Faults are the reasons why this node must not own the group, excluding failed health checks.
	Faults []string
	// Outage is the part of the group that this node must not own. It may own the rest.
	Outage policy.Outage
	// Unplaced counts further addresses that Addresses lacks. It names no instances, because those stay up.
	Unplaced policy.Outage
	// Unlisted is that of policy.Coverage.
	Unlisted int
	// Unannounced holds, by address, why the network does not or would not deliver it here.
	Unannounced map[netip.Addr]string
	// Unreached means that some of those reasons are a silent gateway or a lost own address. A standby
	// sees those end, so the node need not be avoided afterwards. Each change thus forgets a failed takeover,
	// which is why it is also set while only this node could serve in a cloud.
	Unreached bool
	// Awaited counts those addresses that only wait for the node's own address, just after the carrier has returned.
	Awaited int
	// TrackedDown counts the tracked interfaces that have no carrier.
	TrackedDown int
	// DeliveredLater means that a cloud provider moves the addresses after a takeover, whose gap is thus unknown.
	DeliveredLater bool
}

// A Listener watches for address conflicts on the owned addresses. Follow(nil) stops it.
type Listener interface{ Follow([]vip.Address) }

// Advice is the exchange of health reports between members. A report can start or prevent a
// handover, but never brings an address up.
type Advice interface {
	// Publish sends this node's report to the other members.
	Publish(Report)
	// Candidates returns the members as input for the policy, with this node as last published.
	// connected reports whether a node is reachable. held disables preemption.
	Candidates(s *state.State, connected func(nodeID string) bool, held bool) []policy.Node
	// Owns reports whether a node's report says that it owns the group in the term.
	Owns(nodeID string, term uint64) bool
	// Unguarded reports whether a node's report says that no guard silences its addresses.
	Unguarded(nodeID string) bool
}

// Report is the ownership loop's part of this node's health report.
type Report struct {
	// Faults are the reasons why this node cannot own, excluding failed health checks.
	Faults []string
	// Out lists the instances that this node must not own. It may own the rest.
	Out    []string
	Owning bool
	Term   uint64 // the term in which this node owns
	// Lapsed means that this node has stood in, and waits for its lease to return.
	Lapsed bool
	// Coverage describes the addresses that cannot come up here, or is nil. Foreign lists copies of the
	// addresses that other software configured. NotRemoved counts the addresses that cannot be
	// removed.
	Coverage   *policy.Coverage
	Foreign    []vip.AddressStatus
	NotRemoved int
	// GaveUp is that of policy.Node, and Loop that of this leader's policy.Decision.
	GaveUp int
	Loop   string
}

// Config holds the dependencies and settings of an Owner.
type Config struct {
	Name    string // name of the group
	Group   RaftGroup
	Members Members
	Gate    Gate
	Sink    *Sink // the sink of Gate
	Keeper  Keeper
	Consent Consent
	Claims  Listener
	Advice  Advice
	Log     *slog.Logger
	// Silent is true if the guard silences the addresses as soon as the gate is shut. A handover
	// then need not wait for their deletion, and a short lapse of the lease does not delete them.
	Silent bool
	// Routed, which may be nil, reports whether the cluster is a pair under tiebreak routed.
	Routed func() bool
	// Addresses resolves the group's addresses on this node.
	Addresses func(*state.State) Resolved
	// Links returns this node's interfaces. It is nil on a node that never has addresses.
	Links func() []vip.Link
	// Depart, if not nil, is called before an owner shuts its gate for a handover, and done after the
	// handover. fault says whether the owner leaves because it cannot serve.
	Depart func(to string, fault bool) (done func(moved bool))
	// Record writes a history entry. It must not block.
	Record func(state.Move)
	// Beat is called in each loop iteration and during a handover, to feed the watchdog.
	Beat func()
	// Loss, if not nil, returns the most recent loss of quorum.
	Loss func() QuorumLoss
	// Patience is how long the loop may delay its reaction to a change elsewhere in the cluster, to
	// batch it with later ones. With many groups, each change in one wakes all loops.
	Patience time.Duration
	// Slots is shared by all owners of a node.
	Slots Slots
	// Rush may be nil. After a move the loop waits for its end, and only then tells anyone.
	Rush *wait.Rush
	Now  func() time.Duration // as boottime.Now
}
