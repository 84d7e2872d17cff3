package status

import (
	"cmp"
	"context"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/wait"
)

// VIPs lists the virtual addresses with their owners.
func (ow *Owners) VIPs(ctx context.Context) []api.VIP {
	s := ow.Node.LastKnownState()
	owners := make(map[string]string) // by group
	shown := ow.View.ShownGroups()
	for i, seen := range wait.InParallel(shown, func(t view.Group) Ownership {
		if view.CountAddresses(t.State().Instances) == 0 {
			return Ownership{}
		}
		return ow.Find(ctx, t)
	}) {
		owners[shown[i].Name] = seen.Owner
	}
	var out []api.VIP
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			out = append(out, api.VIP{Prefix: a.Prefix, Instance: in.Name, Excluded: a.Excluded, Dev: a.Dev, Owner: owners[s.HoldingGroup(a.Prefix.Addr(), cmp.Or(in.Group, state.DefaultGroup))]})
		}
	}
	return out
}
