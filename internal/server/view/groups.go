package view

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/service"
)

// InstancesByAddress maps each virtual address to the first instance that has it.
func InstancesByAddress(s *state.State) map[netip.Addr]state.Instance {
	out := make(map[netip.Addr]state.Instance)
	for _, in := range slices.Backward(s.Instances) {
		for _, a := range in.Addresses {
			out[a.Prefix.Addr()] = in
		}
	}
	return out
}

// Raft is a read-only view of a group.Group.
type Raft interface {
	// Changed is closed when the group's state or standing changes.
	Changed() <-chan struct{}
	Status() group.Status
	LastAck(nodeID string) (time.Duration, bool)
	UpToDate() bool
	PromiseRemaining(nodeID string) time.Duration
}

// A Reader reads the state of a group on this node.
type Reader interface {
	// State returns the cluster's state, with only this group's instances and history.
	State() *state.State
	Snapshot() snapshot.Group
}

// A Group is a read-only view of one ownership group on this node.
type Group struct {
	ID, Name string
	Raft     Raft
	Owner    interface{ View() owner.View }
	Reader
}

// DefaultGroup returns the default group, whose leader leads the cluster.
func (v *View) DefaultGroup() Group { return v.Groups()[0] }

// RequestID returns the group's ID for a request to another member. It is "" for the default group, as
// 1.1.0 sends it.
func (t Group) RequestID() string {
	if t.ID == state.DefaultGroup {
		return ""
	}
	return t.ID
}

// DefaultRaft returns the Raft group of the default group.
func (v *View) DefaultRaft() Raft { return v.DefaultGroup().Raft }

// ShownGroups returns the groups that operators see. The default group is omitted if it has no
// addresses and other groups exist.
func (v *View) ShownGroups() []Group {
	all := v.Groups()
	if len(all) > 1 && CountAddresses(all[0].State().Instances) == 0 {
		return all[1:]
	}
	return all
}

// GroupByID finds a group by its ID; "" is the default group.
func (v *View) GroupByID(id string) (Group, error) {
	if id == "" {
		return v.DefaultGroup(), nil
	}
	for _, t := range v.Groups() {
		if t.ID == id {
			return t, nil
		}
	}
	return Group{}, NotHere(id)
}

// NotHere is the refusal for a group, by ID, that this node does not have.
func NotHere(id string) error {
	return state.Refuse(state.CodeNotFound, "", "group %.80q does not run on this node", id)
}

// GroupByName finds the group that an operator names. The name may be "" if only one group is
// shown.
func (v *View) GroupByName(name string) (Group, error) {
	var names []string
	shown := v.ShownGroups()
	for _, t := range shown {
		names = append(names, t.Name)
	}
	if name == "" {
		if len(shown) == 1 {
			return shown[0], nil
		}
		return Group{}, state.Refuse(state.CodeBadRequest, "choose one with -g: "+strings.Join(names, ", "), "there are %d groups, each with its own owner", len(shown))
	}
	for _, t := range v.Groups() {
		if t.Name == name || t.ID == name {
			return t, nil
		}
	}
	return Group{}, state.Refuse(state.CodeNotFound, "the groups are: "+strings.Join(names, ", "), "no group %.80q", name)
}

// OwnerID returns the owner of a group as far as this node knows without asking, or "".
func (v *View) OwnerID(t Group) string {
	if t.Owner.View().Owning {
		return v.from.Node.Self().NodeID
	}
	if standing := t.Raft.Status(); health.Owns(health.In(t.ID, v.Reports()))(standing.LeaderID, standing.Term) {
		return standing.LeaderID
	}
	return ""
}

// MovesOf returns the history of a group, with a takeover that a stand-in could not record yet.
func MovesOf(t Group) []state.Move {
	moves := t.State().Moves
	if view := t.Owner.View(); view.Unrecorded != nil && (view.Owning || t.Raft.Status().LeaderID == "") {
		m := *view.Unrecorded
		m.Seq = 1
		if len(moves) > 0 {
			m.Seq += moves[len(moves)-1].Seq
		}
		moves = append(slices.Clip(moves), m)
	}
	return moves
}

// StandsIn reports whether this node serves some group under a lease from the LAN.
func (v *View) StandsIn() bool {
	return slices.ContainsFunc(v.Groups(), func(t Group) bool { return t.Owner.View().Owning && t.Raft.Status().StandIn })
}

// Owns reports whether this node owns some group.
func (v *View) Owns() bool {
	return slices.ContainsFunc(v.Groups(), func(t Group) bool { return t.Owner.View().Owning })
}

// ServicesOf returns the services that this node tracks for a group.
func (v *View) ServicesOf(t Group) []string {
	return service.Of(t.State().Instances, v.File(), v.from.Node.LastKnownState())
}

// TracksAny reports whether any of a wrapper's instances is tracked.
func TracksAny(tracked, instances []string) bool {
	return slices.ContainsFunc(instances, func(one string) bool { return slices.Contains(tracked, one) })
}

// TrackedServices returns the services of all groups, sorted.
func (v *View) TrackedServices() (names []string) {
	for _, t := range v.Groups() {
		names = append(names, v.ServicesOf(t)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// CountAddresses counts the addresses of all instances.
func CountAddresses(instances []state.Instance) int {
	n := 0
	for _, in := range instances {
		n += len(in.Addresses)
	}
	return n
}

// OwnerName returns the owner of a group as far as this node can tell without asking, or "".
func (v *View) OwnerName(t Group) string {
	if t.Owner.View().Owning {
		return v.from.Node.Self().Name
	}
	s, standing := t.State(), t.Raft.Status()
	if owner.OwnedIn(s, t.Name, standing.LeaderID, standing.Term, health.Owns(health.In(t.ID, v.Reports()))) {
		return owner.NameOf(s, standing.LeaderID)
	}
	return ""
}

// LeaderName returns the name of a group's leader, or "".
func (v *View) LeaderName(t Group) string {
	return v.from.Node.LastKnownState().Nodes[t.Raft.Status().LeaderID].Name
}
