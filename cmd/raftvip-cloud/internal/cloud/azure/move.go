package azure

import (
	"cmp"
	"context"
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
func (n network) plan(all []configured) (move, error) {
	m := move{make(map[*nic][]configured), make(map[*nic][]netip.Addr)}
	for _, a := range all {
		own, err := n.own(a.device)
		if err != nil {
			return m, err
		}
		if own.delivers(a) {
			continue
		}
		from := n.holder(own, a.address)
		if err := m.obstacle(a, from, own); err != nil {
			return m, cloud.Fault(fmt.Sprintf("move %s to %s", a.address, own.Name), err, message.Config)
		}
		m.gain[own] = append(m.gain[own], a)
		if from != nil && from != own {
			m.lose[from] = append(m.lose[from], a.address)
		}
	}
	return m, nil
}

func (m move) obstacle(a configured, from, to *nic) error {
	hasIPv6 := slices.ContainsFunc(to.Properties.Addresses, func(c configuration) bool { return c.Properties.Address.Is6() }) ||
		slices.ContainsFunc(m.gain[to], func(other configured) bool { return other.address.Is6() })
	if a.address.Is6() && from != to && hasIPv6 {
		return errors.New("an interface can have only one IPv6 address; use route or a load balancer")
	}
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
func (p *Provider) checkConfigured(ctx context.Context, n network, all []configured) error {
	if _, err := n.plan(all); err != nil {
		return err
	}
	var needs []need
	for _, a := range all {
		own, err := n.own(a.device)
		if err != nil {
			return err
		}
		from := n.holder(own, a.address)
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

// checkPublic checks that a public IP is free, or attached to the address that it moves with.
func (p *Provider) checkPublic(ctx context.Context, a configured, holder *nic) error {
	if holder != nil && strings.EqualFold(holder.find(a.address).Properties.Public.ID, a.public) {
		return nil
	}
	attempt := fmt.Sprintf("attach public IP %s to %s", last(a.public), a.address)
	var public struct {
		Properties struct{ IPConfiguration reference }
	}
	if err := p.get(ctx, attempt, a.public, &public); err != nil {
		return err
	}
	if at := public.Properties.IPConfiguration.ID; at != "" && last(at) != name(a.address) {
		return cloud.Fault(attempt, fmt.Errorf("it is attached to %s; detach it there", at), message.Config)
	}
	return nil
}

// takeConfigured moves IP configurations to this machine.
func (p *Provider) takeConfigured(ctx context.Context, n network, all []configured) (changed bool, err error) {
	m, err := n.plan(all)
	if err != nil {
		return false, err
	}
	write := func(attempt string, i *nic) error {
		err := i.Properties.State.idle(i.Name)
		if err == nil {
			err = p.put(ctx, attempt, i.ID, i.Etag, i)
		}
		changed = changed || err == nil
		return err
	}
	for i, some := range m.lose {
		i.remove(some)
		if err := write(fmt.Sprintf("take %s from %s", some, i.Name), i); err != nil {
			return changed, err
		}
	}
	for i, some := range m.gain {
		i.add(some)
		if err := write("add IP configurations to "+i.Name, i); err != nil {
			return changed, err
		}
	}
	return changed, nil
}
