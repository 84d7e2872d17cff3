package config

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
)

// An instance is renamed in one file at a time, so the cluster can have its addresses under another name.
// Its hooks, checks and announcers then follow those addresses, as under keepalived, where names are local.

// isKnownBy reports whether an address identifies the instance. Many instances may have one link-local
// address, and a virtual router goes by its name alone.
func (in *Instance) isKnownBy(ip netip.Addr) bool {
	return in.VRRP == nil && !ip.IsLinkLocalUnicast() && slices.ContainsFunc(in.Addresses, func(a Address) bool { return a.Prefix.Addr() == ip })
}

// StandsFor reports whether in has an address of the cluster's instance, whatever their names.
func (in *Instance) StandsFor(shared state.Instance) bool {
	return shared.VRRP == "" && slices.ContainsFunc(shared.Addresses, func(a state.Address) bool { return in.isKnownBy(a.Prefix.Addr()) })
}

// NameIn returns the name of the cluster's instance that has the addresses of in, or else in's own name.
// It is for an instance whose name the cluster does not have.
func (in *Instance) NameIn(cluster []state.Instance) string {
	if i := slices.IndexFunc(cluster, in.StandsFor); i >= 0 {
		return cluster[i].Name
	}
	return in.Name
}

// InstancesFor is InstancesByName, and also finds an instance by the name that it has in the cluster.
func (c *Config) InstancesFor(cluster []state.Instance) map[string]*Instance {
	byName := c.InstancesByName()
	for _, shared := range cluster {
		if byName[shared.Name] != nil {
			continue
		}
		if i := slices.IndexFunc(c.Instances, func(in *Instance) bool { return in.StandsFor(shared) }); i >= 0 {
			byName[shared.Name] = c.Instances[i]
		}
	}
	return byName
}
