package status

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/server/view"
)

// Routers reads the status of the instances that speak VRRP. Without a cluster it has no Node.
type Routers struct {
	Node    view.Node
	View    *view.View
	Running func() []VirtualRouters
	Checks  interface{ Report() check.Report }
}

// all is the status of all instances that speak VRRP on this node.
func (rt *Routers) all() []api.VirtualRouter {
	out := rt.Here()
	for i := range out {
		out[i].Check = rt.checkOf(out[i].Instance)
	}
	return out
}

// Here is virtualRouters without the checks.
func (rt *Routers) Here() []api.VirtualRouter {
	names := make(map[netip.Addr]string)
	if rt.Node != nil {
		names = speakerNames(rt.Node.LastKnownState(), rt.View.Reports())
	}
	var out []api.VirtualRouter
	for _, r := range rt.Running() {
		out = append(out, r.Status(names)...)
	}
	slices.SortStableFunc(out, func(a, b api.VirtualRouter) int { return cmp.Compare(a.Instance, b.Instance) })
	return out
}

// speakerNames maps the VRRP source addresses of the members to their names.
func speakerNames(s *state.State, reports map[string]health.Seen) map[netip.Addr]string {
	out := make(map[netip.Addr]string)
	for id, h := range reports {
		for _, v := range h.VRRP {
			out[v.Source] = s.Nodes[id].Name
		}
	}
	return out
}

// checkOf is what the checks say about an instance.
func (rt *Routers) checkOf(instance string) *check.InstanceReport {
	for _, i := range rt.Checks.Report().Instances {
		if i.Name == instance {
			return &i
		}
	}
	return nil
}
