package reporting

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// A view is a snapshot with the cluster's instances, each joined to its group on this node.
type view struct {
	snapshot.Node
	instances map[string]sharedInstance // by name
}

// A sharedInstance is an instance of the cluster, with the addresses that its group may own now.
type sharedInstance struct {
	state.Instance
	group *groupView // nil if the group has not begun here
	// awaited is set until the instance's previous group has released it. The group's owner does not
	// own the instance yet, and its addresses are those that it will get.
	awaited bool
}

// A groupView is the snapshot of a group, indexed.
type groupView struct {
	snapshot.Group
	listed map[string][]state.Address // by instance, as in the group's own log
	kept   map[netip.Addr][]vip.AddressStatus
}

func viewOf(s snapshot.Group) *groupView {
	g := &groupView{Group: s, listed: make(map[string][]state.Address), kept: owner.ByIP(s.Addresses.Addresses)}
	for _, in := range s.State.Instances {
		g.listed[in.Name] = in.Addresses
	}
	return g
}

// snapshot reads the node's state. It is the only function of this package that reads the parts.
func (o *Observers) snapshot() (v view) {
	if o.Node != nil {
		groups := make(map[string]*groupView)
		for _, t := range o.Runners.All() {
			g := t.Snapshot()
			v.Groups, groups[g.ID] = append(v.Groups, g), viewOf(g)
		}
		base := o.Node.Group(state.DefaultGroup)
		if base.Status().LeaderID != "" {
			o.hadLeader.Store(true)
		}
		v.Cluster, v.instances = o.handoffs.join(base.StateToOwn, groups)
	}
	v.HadLeader, v.File, v.Checks, v.Routers = o.hadLeader.Load(), o.File(), o.Checks.Report(), make(map[string]api.VirtualRouter)
	for _, r := range o.Routers() {
		for _, router := range r.Status(nil) {
			v.Routers[router.Instance] = router
		}
	}
	v.At = boottime.Now()
	return v
}

// handoffs follows instances from one group to another. The state records only the hand-off of
// addresses, but an instance keeps its probe port and hooks even if it gets other addresses.
type handoffs struct {
	mu sync.Mutex
	// settled has, by instance, the ID of the last group that was free to own it.
	settled map[string]string
}

// join reads the state, and joins its instances with the groups, which are by ID.
func (h *handoffs) join(current func() *state.State, groups map[string]*groupView) (*state.State, map[string]sharedInstance) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := current() // under the lock, so that settled never goes back
	ids := map[string]string{state.DefaultGroup: state.DefaultGroup}
	for id, g := range s.Groups {
		ids[g.Name] = id
	}
	releasing := make(map[string]bool)
	for _, holder := range s.Holders {
		releasing[holder.Group] = releasing[holder.Group] || holder.Leaving != 0
	}
	instances := make(map[string]sharedInstance, len(s.Instances))
	settled := make(map[string]string, len(s.Instances))
	for _, in := range s.Instances {
		id := ids[cmp.Or(in.Group, state.DefaultGroup)]
		one := sharedInstance{Instance: in, group: groups[id], awaited: true}
		settled[in.Name] = id
		if before := h.settled[in.Name]; before != id && releasing[before] {
			settled[in.Name] = before
		} else if addresses, ok := one.group.handed(s, in); ok {
			one.Addresses, one.awaited = addresses, false
		}
		instances[in.Name] = one
	}
	h.settled = settled
	return s, instances
}

// handed returns the addresses of an instance that no other group holds, and whether the group has
// got the instance. Either log may lag on this node, so both must agree.
func (g *groupView) handed(s *state.State, in state.Instance) ([]state.Address, bool) {
	if g == nil {
		return nil, false
	}
	if len(s.Groups) == 0 {
		return in.Addresses, true
	}
	list, ok := g.listed[in.Name]
	listed := make(map[netip.Addr]bool, len(list))
	for _, a := range list {
		listed[s.Key(in, a)] = true
	}
	addresses := slices.DeleteFunc(slices.Clone(in.Addresses), func(a state.Address) bool { return !listed[s.Key(in, a)] })
	return addresses, ok && (len(list) > 0 || len(in.Addresses) == 0)
}
