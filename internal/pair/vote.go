package pair

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Group is one Raft group on this node, as the tie-breakers see it.
type Group interface {
	View() View
	// LogEnd returns the last log entry and the current term.
	LogEnd() (last identity.Position, term uint64)
	// GrantChanged makes the group read the Grant again.
	GrantChanged()

	// KeepOnLAN extends a running lease, because of evidence from the instant asked.
	KeepOnLAN(asked time.Duration)
	// TakeOnLAN does the same without a running lease. It fails while a promise to the peer runs.
	TakeOnLAN(asked time.Duration) bool
	// YieldOnLAN ends the lease that the LAN gave, and returns when the addresses are silent.
	YieldOnLAN()
}

// A View is the status of a group at one moment.
type View struct {
	// Voter is the third voter in the group's configuration, or "".
	Voter string
	// Leader is the node that was last heard as leader, or "".
	Leader string
	// Leading is set on the leader. Serves is set if the group has addresses.
	Leading, Serves bool
	// Blocked is set while this node may not own: it has just started, or it is fenced out.
	Blocked bool
	// BlockedOnLAN equals Blocked. It is part of the released API.
	BlockedOnLAN bool
	// Stalled is set while the group waits for its disk, so that this node could not finish an election.
	Stalled bool
	// Retired is set if this node was the last leader, and its disk has failed or stalls.
	Retired bool
	// Backed is set while a lease from the voters runs, and OnLAN while one from the LAN runs.
	Backed, OnLAN bool
	// Silence is the time since the peer last supported this leader, or was heard as leader.
	Silence time.Duration
	// Contested is set on a leader whose peer's last reply is recent, and says that it stands in.
	Contested bool
	// Bound is how long this node's promise to its peer still runs. Zero or less means that it has ended.
	Bound time.Duration
	// Promise is the heartbeat timeout, and Pace the time between two heartbeats.
	Promise, Pace time.Duration
	// Retiming is set while a lease under an earlier, longer timeout may still run.
	Retiming bool
}

// QuietAfter returns the silence after which a heartbeat at this pace is overdue.
func QuietAfter(pace time.Duration) time.Duration { return pace * 3 / 2 }

// Quiet reports whether a heartbeat or its reply is overdue.
func (v View) Quiet() bool { return v.Silence >= QuietAfter(v.Pace) }

// PathClaims is where a node of a routed pair says for which groups it stands in.
const PathClaims = "/peer/tiebreak-claims"

// A Grant is what this node's groups may do with a third voter.
type Grant struct {
	// Voter is the third voter's Raft server ID. Any other third voter never replies.
	Voter string
	// Held means that the third voter grants this node's votes and acknowledges its entries.
	Held bool
	// Unsaved means that this node holds the vote, but cannot record that. The vote then only supports its leases.
	// Saving is the same while the record is being written, which may never end.
	Unsaved, Saving bool
	// LAN means that the third voter supports no lease, and that the LAN may give one.
	LAN bool
	// LeaderDecides means that a leader passes no group to a stand-in while its own lease from the LAN runs.
	LeaderDecides bool
}

// Backs reports whether the third voter supports this node's leases.
func (g Grant) Backs() bool { return (g.Held || g.Unsaved || g.Saving) && !g.LAN }

// A Vote connects a Keeper to this node's groups. The nil Vote grants nothing.
type Vote struct {
	grant atomic.Pointer[Grant]
	// shunUntil is an instant of boottime.Now.
	shunUntil atomic.Int64

	mu     sync.Mutex
	groups map[string]Group // replaced, never modified
	alarms []chan struct{}
}

// Grant returns the current grant. It does not block.
func (v *Vote) Grant() Grant {
	if v != nil {
		if g := v.grant.Load(); g != nil {
			return *g
		}
	}
	return Grant{}
}

// Set replaces the grant. In a daemon only the Keeper calls it.
func (v *Vote) Set(g Grant) {
	if old := v.grant.Swap(&g); old != nil && *old == g {
		return
	}
	for _, group := range v.Groups() {
		group.GrantChanged()
	}
	v.Alarm()
}

// Shun makes the groups refuse the peer's heartbeats and entries until an instant, so that their
// promises end. For the lease that is the same as lost packets.
func (v *Vote) Shun(until time.Duration) { v.shunUntil.Store(max(v.shunUntil.Load(), int64(until))) }

// Shuns reports whether the peer's heartbeats are refused now. It does not block.
func (v *Vote) Shuns(now time.Duration) bool { return v != nil && int64(now) < v.shunUntil.Load() }

// Attach adds a group. The group must not use the grant before that.
func (v *Vote) Attach(id string, g Group) {
	v.update(func(groups map[string]Group) { groups[id] = g })
}

// Detach removes a group that has ended for good.
func (v *Vote) Detach(id string) {
	v.update(func(groups map[string]Group) { delete(groups, id) })
}

func (v *Vote) update(change func(map[string]Group)) {
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	groups := make(map[string]Group, len(v.groups)+1)
	maps.Copy(groups, v.groups)
	change(groups)
	v.groups = groups
}

// Groups returns the groups by ID. The caller must not modify the map.
func (v *Vote) Groups() map[string]Group {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.groups
}

// Alarms returns a new channel that is signalled at each Alarm.
func (v *Vote) Alarms() chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := make(chan struct{}, 1)
	v.alarms = append(v.alarms, c)
	return c
}

// Alarm wakes the tie-breakers, which do not poll a healthy pair. A group calls it when it becomes
// quiet or changes its role.
func (v *Vote) Alarm() {
	if v == nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, c := range v.alarms {
		wait.Notify(c)
	}
}
