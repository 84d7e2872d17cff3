package openstack

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A port is a Neutron port of this machine.
type port struct {
	ports.Port
	Security struct {
		// Enabled: frames from other addresses than the port's and its pairs' are dropped. nil: the
		// cloud always does that.
		Enabled *bool `json:"port_security_enabled"`
	}
}

// accepts tells whether an address may be used behind the port.
func (p port) accepts(a netip.Addr) bool {
	if p.Security.Enabled != nil && !*p.Security.Enabled {
		return true
	}
	return slices.ContainsFunc(p.AllowedAddressPairs, func(pair ports.AddressPair) bool {
		if pair.MACAddress != "" && pair.MACAddress != p.MACAddress {
			return false
		}
		if prefix, err := netip.ParsePrefix(pair.IPAddress); err == nil {
			return prefix.Contains(a)
		}
		ip, err := netip.ParseAddr(pair.IPAddress)
		return err == nil && ip == a
	})
}

// pairsWith returns the pairs with which the port would accept more addresses.
func (p port) pairsWith(more []message.Address) []ports.AddressPair {
	pairs := slices.Clone(p.AllowedAddressPairs)
	for _, a := range more {
		if !p.accepts(a.Address) {
			pairs = append(pairs, ports.AddressPair{IPAddress: a.Address.String()})
		}
	}
	return pairs
}

// firstIPv4 returns the address that a floating IP leads to, or "".
func (p port) firstIPv4() string {
	for _, ip := range p.FixedIPs {
		if net.ParseIP(ip.IPAddress).To4() != nil {
			return ip.IPAddress
		}
	}
	return ""
}

// A wanted address, and its floating IP where it is one.
type wanted struct {
	message.Address
	floating *floatingips.FloatingIP
}

// A state is what the network service has for this machine.
type state struct {
	network *gophercloud.ServiceClient
	ports   []port
	wanted  []wanted
}

func (p *Provider) fetch(ctx context.Context, all []message.Address) (state, error) {
	return p.states.Read(ctx, fmt.Sprint(all), func() (state, error) { return p.read(ctx, all) })
}

func (p *Provider) read(ctx context.Context, all []message.Address) (s state, err error) {
	for _, a := range all {
		w := wanted{Address: a}
		floating, err := parse(a)
		if err != nil {
			return s, err
		}
		if floating {
			w.floating = &floatingips.FloatingIP{}
		}
		s.wanted = append(s.wanted, w)
	}
	self, err := p.id(ctx)
	if err == nil {
		s.network, err = p.login(ctx)
	}
	if err != nil {
		return s, err
	}
	pages, err := ports.List(s.network, ports.ListOpts{DeviceID: self}).AllPages(ctx)
	if err == nil {
		err = ports.ExtractPortsInto(pages, &s.ports)
	}
	if err != nil {
		return s, fault("list the ports of machine "+self, err)
	}
	for i, w := range s.wanted {
		if w.floating == nil {
			continue
		}
		if s.wanted[i].floating, err = s.findFloating(ctx, w.Address.Address); err != nil {
			return s, err
		}
	}
	return s, nil
}

func (s state) listFloating(ctx context.Context, which floatingips.ListOpts) ([]floatingips.FloatingIP, error) {
	pages, err := floatingips.List(s.network, which).AllPages(ctx)
	if err != nil {
		return nil, err
	}
	return floatingips.ExtractFloatingIPs(pages)
}

func (s state) findFloating(ctx context.Context, a netip.Addr) (*floatingips.FloatingIP, error) {
	attempt := "look for floating IP " + a.String()
	found, err := s.listFloating(ctx, floatingips.ListOpts{FloatingIP: a.String()})
	if err != nil {
		return nil, fault(attempt, err)
	}
	if len(found) == 0 {
		return nil, cloud.Fault(attempt, errors.New("the project has no such floating IP"), message.Config)
	}
	return &found[0], nil
}

// here tells whether an address is delivered to this machine, or accepted from it, and which port
// has it otherwise.
func (s state) here(w wanted) (here bool, holder string) {
	if w.floating == nil {
		port, err := s.port(w.Address)
		return err == nil && port.accepts(w.Address.Address), ""
	}
	if w.floating.PortID == "" {
		return false, ""
	}
	here = slices.ContainsFunc(s.ports, func(p port) bool { return p.ID == w.floating.PortID })
	// DOWN is not judged: not every backend reports a floating IP as ACTIVE.
	return here && w.floating.Status != "ERROR", "port " + w.floating.PortID
}

// port is the one that an address belongs to: that of its device, or the only one.
func (s state) port(a message.Address) (port, error) {
	if d, err := net.InterfaceByName(a.Device); err == nil {
		if i := slices.IndexFunc(s.ports, func(p port) bool { return p.MACAddress == d.HardwareAddr.String() }); i >= 0 {
			return s.ports[i], nil
		}
	}
	if len(s.ports) == 1 {
		return s.ports[0], nil
	}
	return port{}, cloud.Fault("announce "+a.Address.String(),
		fmt.Errorf("this machine has %d ports, and none with the MAC address of %q: name the interface of one after \"dev\"", len(s.ports), a.Device), message.Config)
}

// assign points a floating IP to the first IPv4 address of a port.
func (p *Provider) assign(ctx context.Context, n *gophercloud.ServiceClient, w wanted, to port) error {
	o := floatingips.UpdateOpts{PortID: &to.ID, FixedIP: to.firstIPv4(), RevisionNumber: &w.floating.RevisionNumber}
	if _, err := floatingips.Update(ctx, n, w.floating.ID, o).Extract(); err != nil {
		return fault(fmt.Sprintf("assign floating IP %s to port %s", w.floating.FloatingIP, to.ID), err)
	}
	return nil
}

// accept adds addresses to the allowed pairs of a port.
func (p *Provider) accept(ctx context.Context, n *gophercloud.ServiceClient, at port, more []message.Address) error {
	pairs := at.pairsWith(more)
	o := ports.UpdateOpts{AllowedAddressPairs: &pairs, RevisionNumber: &at.RevisionNumber}
	if _, err := ports.Update(ctx, n, at.ID, o).Extract(); err != nil {
		return fault(fmt.Sprintf("allow %d more addresses on port %s", len(more), at.ID), err)
	}
	return nil
}
