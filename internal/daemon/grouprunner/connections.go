package grouprunner

import (
	"net/netip"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/vip"
)

// running returns the runner of a group if it has an ownership loop, or nil.
func (s *Set) running(group string) *Runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.all[group]; t != nil && t.Owner != nil {
		return t
	}
	return nil
}

// Role implements connections.Node.
func (s *Set) Role(group string) connections.Role {
	t := s.running(group)
	if t == nil {
		return connections.Role{}
	}
	standing := t.members.group.Status()
	_, open := t.gate.Term()
	return connections.Role{Term: standing.Term, Leading: standing.Leading, Owning: open, Announced: open && t.Owner.View().Announced}
}

// Addresses implements connections.Node.
func (s *Set) Addresses(group string) (all []connections.Address) {
	t := s.running(group)
	if t == nil {
		return nil
	}
	filed, instances := s.file.Config().InstancesFor(t.State().Instances), make(map[netip.Addr]*config.Instance)
	index, delivery := s.file.Config().Index(), make(map[netip.Addr]config.Delivery)
	for _, in := range t.State().Instances {
		own := filed[in.Name]
		if own == nil {
			own = &config.Instance{}
		}
		for _, a := range in.Addresses {
			ip := a.Prefix.Addr()
			switch delivery[ip] = index.Delivery(in.Name, ip, a.Dev); delivery[ip] {
			case config.ByProvider: // its connections work until the provider has moved it
			case config.ByCloud:
				announced := *own // the announcer may come from the cluster, and rules out draining
				announced.Announcers = index.Announcers(in.Name, ip, a.Dev)
				instances[ip] = &announced
			default:
				instances[ip] = own
			}
		}
	}
	cluster := s.Node.LastKnownState()
	services := service.Of(t.State().Instances, s.file.Config(), cluster)
	for _, a := range t.Kept.Status().Addresses {
		if in := instances[a.Addr()]; in != nil && a.Wanted { // the zone keeps link-local addresses out
			direct := s.file.Config().DirectServicesOf(a.Addr())
			all = append(all, connections.Address{
				Address: a.Address, Up: a.Up(), Borrowed: a.State == vip.StateBorrowed, Instance: in,
				Drain: s.settings().Drain(in, delivery[a.Addr()], services).Is, ClusterDrains: cluster.Settings.Drain > 0, Direct: direct,
			})
		}
	}
	return all
}

// Retain implements connections.Node.
func (s *Set) Retain(group string, addrs []netip.Addr) {
	if t := s.running(group); t != nil {
		t.holding.Retain(addrs)
		t.hybrid.Retain(addrs)
	}
}
