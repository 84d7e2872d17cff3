package reporting

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip"
)

// A clusterView is one reading of the cluster's instances and of their groups on this node.
type clusterView struct {
	state     *state.State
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

// A groupView is one reading of a group's runner.
type groupView struct {
	id     string
	owner  owner.View
	checks check.Report
	listed map[string][]state.Address // by instance, as in the group's own log
	kept   map[netip.Addr][]vip.AddressStatus
}

func viewOf(t *grouprunner.Runner) *groupView {
	// Like the ownership loop, read the ownership before the list.
	g := &groupView{id: t.ID, owner: t.Owner.View(), checks: t.Report(), listed: make(map[string][]state.Address)}
	for _, in := range t.State().Instances {
		g.listed[in.Name] = in.Addresses
	}
	g.kept = owner.ByIP(t.Kept.Status().Addresses)
	return g
}

// readCluster returns the present view, which is empty without a cluster.
func (o *Observers) readCluster() clusterView {
	if o.Node == nil {
		return clusterView{}
	}
	groups := make(map[string]*groupView)
	for _, t := range o.Runners.All() {
		groups[t.ID] = viewOf(t)
	}
	if g := o.Node.Group(state.DefaultGroup); g != nil && g.Standing().LeaderID != "" {
		o.sawLeader.Store(true)
	}
	return o.handoffs.view(o.Node.Group(state.DefaultGroup).Tentative, groups)
}

// handoffs follows instances from one group to another. The state records only the hand-off of
// addresses, but an instance keeps its probe port and hooks even if it gets other addresses.
type handoffs struct {
	mu sync.Mutex
	// settled has, by instance, the ID of the last group that was free to own it.
	settled map[string]string
}

// view joins the state with the groups, which are by ID.
func (h *handoffs) view(current func() *state.State, groups map[string]*groupView) clusterView {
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
	v := clusterView{state: s, instances: make(map[string]sharedInstance, len(s.Instances))}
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
		v.instances[in.Name] = one
	}
	h.settled = settled
	return v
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
