package reporting

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/vip"
)

// announced returns the cluster's instances that this node announces by other means than ARP.
func (o *Observers) announced() (out []announce.Instance) {
	if o.File().OnlyARP() {
		return nil
	}
	s := o.snapshot()
	filed := make(map[string]bool) // whether this node owns, which VRRP may decide too
	for _, p := range o.present(s) {
		filed[p.Name] = p.Owns
	}
	for _, listed := range s.Cluster.Instances {
		in := s.instances[listed.Name]
		if in.group == nil {
			continue
		}
		owned, inFile := filed[in.Name]
		if !inFile {
			owned = in.group.Owner.Holds(s.At) && !in.awaited && !slices.Contains(in.group.Owner.Outage.Instances, in.Name)
		}
		out = append(out, announce.Instance{
			Name: in.Name, Group: in.group.ID, Owned: owned, Addresses: announcedAddresses(in.Instance, in.group.kept),
		})
	}
	return out
}

// announcedAddresses are those of an instance, with the interfaces on which they are here, or
// would be.
func announcedAddresses(in state.Instance, kept map[netip.Addr][]vip.AddressStatus) (out []announce.Address) {
	for _, a := range in.Addresses {
		one := announce.Address{Prefix: a.Prefix, Dev: a.Dev, Link: a.Dev}
		for _, k := range kept[a.Prefix.Addr()] {
			if k.Wanted && (!k.Prefix.Addr().IsLinkLocalUnicast() || a.Dev == "" || k.Link == a.Dev) {
				one.Link = k.Link
			}
		}
		out = append(out, one)
	}
	return out
}
