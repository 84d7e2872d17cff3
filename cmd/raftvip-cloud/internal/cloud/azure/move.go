package azure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A move is the changes that bring IP configurations to this machine.
type move struct {
	gain map[*nic][]configured
	lose map[*nic][]netip.Addr
}

// plan returns the move, or the reason why it would fail or do harm.
func (n network) plan(ctx context.Context, all []configured, beside []message.Address) (move, error) {
	m := move{make(map[*nic][]configured), make(map[*nic][]netip.Addr)}
	for _, a := range all {
		own, err := n.own(a.device)
		if err != nil {
			return m, err
		}
		if own.delivers(a) && !cloud.Blind(ctx) {
			continue
		}
		from := n.holder(own, a.address)
		if err := obstacle(a, from, own); err != nil {
			return m, cloud.Fault(fmt.Sprintf("move %s to %s", a.address, own.Name), err, message.Config)
		}
		m.gain[own] = append(m.gain[own], a)
		if from != nil && from != own {
			m.lose[from] = append(m.lose[from], a.address)
		}
	}
	for own, some := range m.gain {
		if err := n.checkRoom(own, some, beside); err != nil {
			return m, err
		}
	}
	return m, nil
}

// maxConfigurations is Azure's limit for the private addresses of an interface.
const maxConfigurations = 256

// checkRoom checks that an interface can have more addresses, together with those of other instances.
func (n network) checkRoom(own *nic, more []configured, beside []message.Address) error {
	var has, wanted, others []netip.Addr
	for _, c := range own.Properties.Addresses {
		has = append(has, c.Properties.Address.Addr)
	}
	for _, a := range more {
		wanted = append(wanted, a.address)
	}
	for _, a := range beside {
		if i, err := n.own(a.Device); err == nil && i == own {
			others = append(others, a.Address)
		}
	}
	for _, a := range wanted {
		if a.Is6() && slices.ContainsFunc(slices.Concat(has, wanted, others), func(other netip.Addr) bool { return other.Is6() && other != a }) && own.find(a) == nil {
			return cloud.Fault(fmt.Sprintf("move %s to %s", a, own.Name), errors.New("an interface can have only one IPv6 address; use route or a load balancer"), message.Config)
		}
	}
	return cloud.Fits("addresses on "+own.Name, "Azure", maxConfigurations, has, wanted, others)
}

func obstacle(a configured, from, to *nic) error {
	if from == nil || from == to && a.public == "" {
		return nil
	}
	switch c := from.find(a.address).Properties; {
	case c.Primary:
		return fmt.Errorf("it is the primary address of %s and cannot be removed", from.Name)
	case c.Public.ID != "" && !strings.EqualFold(c.Public.ID, a.public):
		// The file has to name it: after a move that fails halfway, Azure no longer knows the link.
		return fmt.Errorf("its public address would be cut off; to move both, write: nic_ip public %s", last(c.Public.ID))
	}
	return nil
}

// checkConfigured checks the move, and the permissions for the interfaces at both of its ends.
func (p *Provider) checkConfigured(ctx context.Context, n network, all []configured, beside []message.Address) error {
	if _, err := n.plan(ctx, all, beside); err != nil {
		return err
	}
	var needs []need
	for _, a := range all {
		own, err := n.own(a.device)
		if err != nil {
			return err
		}
		from := n.holder(own, a.address)
		if from == nil {
			if err := p.checkSubnet(ctx, own, a.address); err != nil {
				return err
			}
		} else if links := from.find(a.address).balancerLinks(); len(links) > 0 {
			cloud.WarnOfLoss(ctx, fmt.Sprintf("a move drops %s from %s, and raftvip cannot put it back", a.address, strings.Join(links, " and ")))
		}
		needs = slices.Concat(needs, own.needs(), cmp.Or(from, own).needs())
		if a.public != "" {
			if err := p.checkPublic(ctx, a, from); err != nil {
				return err
			}
			needs = append(needs, join(a.public))
		}
	}
	return p.permitted(ctx, needs...)
}

// checkSubnet refuses an address that no IP configuration of an interface can have. The metadata has only IPv4 subnets.
func (p *Provider) checkSubnet(ctx context.Context, own *nic, a netip.Addr) error {
	var told struct {
		Interface []struct {
			MACAddress string
			IPv4       struct {
				Subnet []struct{ Address, Prefix string }
			}
		}
	}
	b, err := p.interfaces(ctx)
	if err = cmp.Or(err, json.Unmarshal(b, &told)); err != nil {
		cloud.Warn(ctx, "cannot compare the address with the subnet: "+err.Error())
		return nil
	}
	var subnets []string
	for _, i := range told.Interface {
		if !strings.EqualFold(i.MACAddress, strings.ReplaceAll(own.Properties.MAC, "-", "")) {
			continue
		}
		for _, s := range i.IPv4.Subnet {
			subnet, err := netip.ParsePrefix(s.Address + "/" + s.Prefix)
			if mayFit := err != nil || a.Is6() || subnet.Contains(a); mayFit {
				return nil
			}
			subnets = append(subnets, subnet.String())
		}
	}
	if len(subnets) == 0 {
		return nil
	}
	return cloud.Fault(fmt.Sprintf("move %s to %s", a, own.Name), fmt.Errorf("it is not in the subnet %s", strings.Join(subnets, " or ")), message.Config)
}

// checkPublic checks that a public IP fits this machine, and that it is free or attached to the address
// that it moves with. Azure would refuse it only after the old owner has lost it.
func (p *Provider) checkPublic(ctx context.Context, a configured, holder *nic) error {
	attempt := fmt.Sprintf("attach public IP %s to %s", last(a.public), a.address)
	var public struct {
		Zones      []string
		SKU        struct{ Name string }
		Properties struct {
			IPConfiguration reference
			Allocation      string `json:"publicIPAllocationMethod"`
		}
	}
	held := holder != nil && strings.EqualFold(holder.find(a.address).Properties.Public.ID, a.public)
	if err := p.get(ctx, attempt, a.public, &public); err != nil {
		if held { // a move does not need this read
			cloud.Optional(ctx, err)
			return nil
		}
		return err
	}
	switch at, zone := public.Properties.IPConfiguration.ID, p.self.Zone; {
	case !held && at != "" && last(at) != name(a.address):
		return cloud.Fault(attempt, fmt.Errorf("it is attached to %s; detach it there", at), message.Config)
	case zone != "" && !slices.Contains(public.Zones, zone) && (len(public.Zones) > 0 || public.SKU.Name == "Basic"):
		return cloud.Fault(attempt, fmt.Errorf("it is not available in this machine's zone %s; use a Standard, zone-redundant public IP", zone), message.Config)
	case public.Properties.Allocation == "Dynamic":
		cloud.Warn(ctx, "public IP "+last(a.public)+" is dynamic, so a move changes its address; make it static")
	}
	return nil
}

// takeConfigured moves IP configurations to this machine.
func (p *Provider) takeConfigured(ctx context.Context, n network, all []configured) (changed bool, err error) {
	m, err := n.plan(ctx, all, nil)
	if err != nil {
		return false, err
	}
	write := func(attempt string, read *nic, edit func(*nic)) error {
		i, err := read.clone() // a later attempt may start from the same read
		if err = cmp.Or(err, read.Properties.State.idle(read.Name)); err == nil {
			edit(i)
			err = p.put(ctx, attempt, i.ID, i.Etag, i)
		}
		changed = changed || err == nil
		return err
	}
	for i, some := range m.lose {
		if err := write(fmt.Sprintf("take %s from %s", some, i.Name), i, func(i *nic) { i.remove(some) }); err != nil {
			return changed, err
		}
	}
	for i, some := range m.gain {
		if err := write("add IP configurations to "+i.Name, i, func(i *nic) { i.add(some) }); err != nil {
			return changed, err
		}
	}
	return changed, nil
}
