package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
)

// outage returns the instances that faults exclude while this node may still own the others. It
// returns no instances if a fault applies to the whole group: when no address would be left, or the
// cluster does not have the faulty instance. A vrrp_sync_group is in fault as a whole.
func outage(instances []state.Instance, c *config.Config, faults map[string][]string) (out policy.Outage) {
	if len(faults) == 0 {
		return out
	}
	faults = byClusterName(faults, instances, c)
	known := byName(instances)
	groups := make(map[string]string) // vrrp_sync_group, by instance
	for name, own := range c.InstancesFor(instances) {
		groups[name] = own.SyncGroup
	}
	in := make(map[string]bool) // sync groups in fault
	for name, texts := range faults {
		if len(texts) == 0 {
			continue
		}
		if _, ok := known[name]; !ok {
			return policy.Outage{}
		}
		in[groups[name]] = true
	}
	rest := 0
	for _, i := range instances {
		out.Total += len(i.Addresses)
		if len(faults[i.Name]) == 0 && (groups[i.Name] == "" || !in[groups[i.Name]]) {
			rest += len(i.Addresses)
			continue
		}
		out.Instances = append(out.Instances, i.Name)
		out.Addresses += len(i.Addresses)
		if texts := faults[i.Name]; len(texts) > 0 {
			out.Reason = cmp.Or(out.Reason, "instance "+i.Name+": "+texts[0])
		}
	}
	if rest == 0 || out.Addresses == 0 {
		return policy.Outage{}
	}
	return out
}

// byClusterName moves the faults of an instance that the file has renamed to its name in the cluster.
func byClusterName(faults map[string][]string, instances []state.Instance, c *config.Config) map[string][]string {
	out := maps.Clone(faults)
	for name, own := range c.InstancesFor(instances) {
		if name != own.Name && indexInstance(instances, own.Name) < 0 {
			out[name] = slices.Concat(faults[own.Name], faults[name])
			delete(out, own.Name)
		}
	}
	return out
}

// join joins faults that are by instance.
func join(a, b map[string][]string) map[string][]string {
	if len(b) == 0 {
		return a
	}
	out := maps.Clone(b)
	for name, texts := range a {
		out[name] = slices.Concat(texts, out[name])
	}
	return out
}

// without returns the addresses of a group, minus those of some instances. It returns the same
// slice until something changes.
func (p *Resolver) without(group string, now resolvedGroup, out []string) []vip.Address {
	if len(out) == 0 {
		return now.addrs
	}
	if now.part != nil && slices.Equal(now.out, out) {
		return now.part
	}
	now.out, now.part = out, make([]vip.Address, 0, len(now.addrs))
	sorted := slices.Sorted(slices.Values(out))
	for i, a := range now.addrs {
		if _, found := slices.BinarySearch(sorted, now.of[i]); !found {
			now.part = append(now.part, a)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resolved[group] = now
	return now.part
}
