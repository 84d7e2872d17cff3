package placement

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// Released returns the file's instances with "vrrp only" whose name or addresses the cluster still
// has. They cannot run until the cluster has given those up.
func Released(have []state.Instance, c *config.Config) (out []state.Instance) {
	for _, in := range c.Instances {
		if in.Shared() {
			continue
		}
		plain := InstanceOf(in)
		if slices.ContainsFunc(have, func(h state.Instance) bool {
			return h.Name == in.Name || slices.ContainsFunc(h.Addresses, func(a state.Address) bool { return hasAddress(plain, a.Prefix.Addr()) })
		}) {
			out = append(out, plain)
		}
	}
	return out
}

// Without returns the cluster's instances without the names and addresses of the released ones.
func Without(have, released []state.Instance) []state.Instance {
	for _, r := range released {
		have = slices.DeleteFunc(slices.Clone(have), func(h state.Instance) bool { return h.Name == r.Name })
		for i, h := range have {
			have[i].Addresses = slices.DeleteFunc(slices.Clone(h.Addresses), func(a state.Address) bool { return hasAddress(r, a.Prefix.Addr()) })
		}
	}
	return have
}
