package hetzner

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A network is a private network of this server, and what is wanted of it.
type network struct {
	*hcloud.Network
	wanted  []netip.Addr
	members []*hcloud.NetworkMember
}

// holder is the ID of whoever has an address as an alias, or 0.
func (n network) holder(a netip.Addr) int64 {
	for _, m := range n.members {
		if slices.ContainsFunc(m.AliasIPs, func(ip net.IP) bool { return ip.Equal(a.AsSlice()) }) {
			return m.ID
		}
	}
	return 0
}

// maxAliases is Hetzner's limit for a server in a network.
const maxAliases = 5

// status returns a server's status in the network. Its aliases are in force only while that is ok.
func (n network) status(server int64) hcloud.NetworkMemberStatus {
	for _, m := range n.members {
		if m.ID == server {
			return m.Status
		}
	}
	return hcloud.NetworkMemberStatusAttaching
}

// check returns an error if the server could not get the wanted aliases, together with those of
// other instances.
func (n network) check(self int64, beside []message.Address) error {
	var has, others []netip.Addr
	for _, m := range n.members {
		if slices.ContainsFunc(n.wanted, func(a netip.Addr) bool { return m.IP.Equal(a.AsSlice()) }) {
			return cloud.Fault("announce "+m.IP.String(), fmt.Errorf("it is the main address of server %d", m.ID), message.Config)
		}
		for _, ip := range m.AliasIPs {
			if a, ok := netip.AddrFromSlice(ip); ok && m.ID == self {
				has = append(has, a.Unmap())
			}
		}
	}
	for _, a := range beside {
		if n.IPRange.Contains(a.Address.AsSlice()) {
			others = append(others, a.Address)
		}
	}
	return cloud.Fits("alias IPs on this server in network "+n.Name, "Hetzner", maxAliases, has, n.wanted, others)
}

// members lists the servers in a network with their addresses there.
func (p *Provider) members(ctx context.Context, n *hcloud.Network) ([]*hcloud.NetworkMember, error) {
	m, err := p.api.Network.AllMembersWithOpts(ctx, n, hcloud.NetworkMemberListOpts{Type: []hcloud.NetworkMemberType{hcloud.NetworkMemberTypeServer}})
	return m, fault("list members of network "+n.Name, err)
}

type networkFinder func(context.Context, *hcloud.Server, []message.Address) ([]network, error)

// knownNetworks is findNetworks for the frequent looks. It reads only the members, which saves two requests of three.
func (p *Provider) knownNetworks(ctx context.Context, self *hcloud.Server, all []message.Address) (found []network, err error) {
	for _, a := range all {
		stored, known := p.networkOf.Load(a.Address)
		if !known {
			return p.findNetworks(ctx, self, all)
		}
		of := network{Network: stored.(*hcloud.Network)}
		i := slices.IndexFunc(found, func(n network) bool { return n.ID == of.ID })
		if i < 0 {
			if of.members, err = p.members(ctx, of.Network); err != nil {
				p.networkOf.Delete(a.Address) // the network may have been replaced
				return nil, err
			}
			i, found = len(found), append(found, of)
		}
		found[i].wanted = append(found[i].wanted, a.Address)
	}
	return found, nil
}

// findNetworks returns the networks that the addresses are in, with those who have addresses
// there.
func (p *Provider) findNetworks(ctx context.Context, self *hcloud.Server, all []message.Address) ([]network, error) {
	if len(all) == 0 {
		return nil, nil
	}
	attempt := fmt.Sprintf("look for server %d", self.ID)
	server, _, err := p.api.Server.GetByID(ctx, self.ID)
	if err != nil {
		return nil, fault(attempt, err)
	}
	if server == nil {
		return nil, cloud.Fault(attempt, errors.New("the project of the API token has no such server"), message.Config)
	}
	var found []network
	left := all
	for _, private := range server.PrivateNet {
		n, _, err := p.api.Network.GetByID(ctx, private.Network.ID)
		if err == nil && n == nil {
			continue // it was deleted in the meantime
		}
		if err != nil {
			return nil, fault(fmt.Sprintf("look for network %d", private.Network.ID), err)
		}
		of := network{Network: n}
		left = slices.DeleteFunc(slices.Clone(left), func(a message.Address) bool {
			in := n.IPRange.Contains(a.Address.AsSlice())
			if in {
				of.wanted = append(of.wanted, a.Address)
				p.networkOf.Store(a.Address, n)
			}
			return in
		})
		if of.wanted == nil {
			continue
		}
		if of.members, err = p.members(ctx, n); err != nil {
			return nil, err
		}
		found = append(found, of)
	}
	if len(left) > 0 {
		return nil, cloud.Fault("look for alias_ip "+left[0].Address.String(),
			fmt.Errorf("no private network of server %s contains the address", server.Name), message.Config)
	}
	return found, nil
}

// move removes the wanted aliases from other servers and then adds them here, because the API
// refuses an alias that is in use. Each call replaces a server's whole list, so it resends the
// other aliases as just read. Moves run one at a time; otherwise two groups that arrive together
// would drop each other's aliases.
func (p *Provider) move(ctx context.Context, self *hcloud.Server, n network) (changed bool, err error) {
	done, err := p.moving.Take(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	for range len(n.members) + 1 {
		if n.members, err = p.members(ctx, n.Network); err != nil {
			return changed, err
		}
		if err := n.check(self.ID, nil); err != nil {
			return changed, err
		}
		if status := n.status(self.ID); status != hcloud.NetworkMemberStatusOK && status != hcloud.NetworkMemberStatusError {
			return changed, cloud.Fault("move alias IPs in network "+n.Name, fmt.Errorf("this server's status is %s", status), message.Conflict)
		}
		server, aliases := n.next(self.ID)
		if server == 0 {
			return changed, nil
		}
		if err := p.setAliases(ctx, n, server, aliases); err != nil {
			return changed, err
		}
		changed = true
		if server == self.ID {
			return true, nil // that is the last change
		}
	}
	return changed, cloud.Fault("move alias IPs in network "+n.Name, errors.New("another server is still listed with them"), message.Conflict)
}

// next returns the next change towards giving a server the wanted aliases: removing them from
// another server, or adding them once they are free. The returned ID is 0 if no change is needed.
func (n network) next(self int64) (server int64, aliases []net.IP) {
	wanted := func(ip net.IP) bool {
		return slices.ContainsFunc(n.wanted, func(a netip.Addr) bool { return ip.Equal(a.AsSlice()) })
	}
	var own []net.IP
	for _, m := range n.members {
		if m.ID == self {
			own = m.AliasIPs
		} else if slices.ContainsFunc(m.AliasIPs, wanted) {
			return m.ID, slices.DeleteFunc(slices.Clone(m.AliasIPs), wanted)
		}
	}
	aliases = slices.Clone(own)
	for _, a := range n.wanted {
		if n.holder(a) != self {
			aliases = append(aliases, a.AsSlice())
		}
	}
	if len(aliases) == len(own) && n.status(self) == hcloud.NetworkMemberStatusOK {
		return 0, nil
	}
	return self, aliases
}

// setAliases replaces the aliases of a server in a network, and waits until that is done.
func (p *Provider) setAliases(ctx context.Context, n network, server int64, all []net.IP) error {
	attempt := fmt.Sprintf("set alias IPs of server %d in network %s to %v", server, n.Name, all)
	action, _, err := p.api.Server.ChangeAliasIPs(ctx, &hcloud.Server{ID: server}, hcloud.ServerChangeAliasIPsOpts{Network: n.Network, AliasIPs: all})
	if hcloud.IsError(err, hcloud.ErrorCodeNotFound) { // the server was just deleted, so the next attempt reads again
		return cloud.Fault(attempt, err, message.Conflict)
	}
	if err != nil {
		return fault(attempt, err)
	}
	if err := fault(attempt, p.api.Action.WaitFor(ctx, action)); !cloud.SkipWait(ctx, err) {
		return err
	}
	return nil
}
