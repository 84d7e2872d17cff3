package reporting

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/vip"
)

// announced returns the cluster's instances that this node announces by other means than ARP.
func (o *Observers) announced() (out []announce.Instance) {
	c := o.File()
	if !slices.ContainsFunc(c.Instances, (*config.Instance).NeedsAnnouncers) {
		return nil
	}
	owned := make(map[string]bool)
	for _, p := range o.present() {
		owned[p.Name] = p.Owns
	}
	s, seats := o.Node.State(), o.Runners.All()
	for _, in := range s.Instances {
		i := slices.IndexFunc(c.Instances, func(f *config.Instance) bool { return f.Name == in.Name && f.NeedsAnnouncers() })
		id, _ := s.GroupByName(in.Group)
		at := slices.IndexFunc(seats, func(t *grouprunner.Runner) bool { return t.ID == id })
		if i < 0 || at < 0 {
			continue
		}
		out = append(out, announce.Instance{
			Name: in.Name, Group: id, Owned: owned[in.Name], Addresses: announcedAddresses(in, seats[at].Kept.Status().Addresses),
		})
	}
	return out
}

// announcedAddresses are those of an instance, with the interfaces on which they are here, or
// would be.
func announcedAddresses(in state.Instance, kept []vip.AddressStatus) (out []announce.Address) {
	for _, a := range in.Addresses {
		one := announce.Address{Prefix: a.Prefix, Dev: a.Dev, Link: a.Dev}
		for _, k := range kept {
			if k.Wanted && k.Prefix.Addr() == a.Prefix.Addr() && (!k.Prefix.Addr().IsLinkLocalUnicast() || a.Dev == "" || k.Link == a.Dev) {
				one.Link = k.Link
			}
		}
		out = append(out, one)
	}
	return out
}
