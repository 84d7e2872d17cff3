package placement

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vip"
)

// A VirtualMAC is an interface with a virtual MAC address, by the one beneath it.
type VirtualMAC struct{ Base, Address string }

// Made is what became of one. Neither is set if it is still to come.
type Made struct {
	Name string // of the interface
	Err  string // why there is none
}

// VirtualMACs has the interfaces made that the addresses of ownership groups need.
type VirtualMACs interface {
	// Follow says which ones a group needs, by the number of its gate in the guard, with the
	// names to try for each. It does not wait.
	Follow(gate uint32, want map[VirtualMAC][]string)
	// Made says what became of them. The map is not changed any more.
	Made() map[VirtualMAC]Made
}

// vmacOf is the MAC address of an instance of a file, or of one of its addresses, as the
// cluster knows it.
func vmacOf(in *config.Instance, v *config.VMAC) string {
	switch {
	case v == nil:
		return ""
	case v.Address != nil:
		return v.Address.String()
	}
	ipv6 := len(in.Addresses) > 0 && in.Addresses[0].Prefix.Addr().Is6()
	return vmac.Address(uint8(in.VirtualRouterID), ipv6).String()
}

// onVirtual puts an address on the interface with its virtual MAC address. It waits for one
// that is about to be made, as there are neighbours that keep the first MAC address that
// they learn; but where it is on the interface beneath already it answers there meanwhile.
func (p *Places) onVirtual(at *Placement, made map[VirtualMAC]Made) {
	if at.VMAC == "" || at.Link == "" || at.Err != nil && !errors.Is(at.Err, vip.ErrNoLink) {
		return
	}
	m := made[VirtualMAC{at.Link, at.VMAC}]
	switch {
	case m.Err != "":
		at.Warning = fmt.Sprintf("on %s itself, with its own MAC address: %s", at.Link, m.Err)
		return
	case m.Name == "" && p.onItself(*at):
		return
	case m.Name == "":
		m.Name = at.Link + "/" + at.VMAC // no interface can have this name
	}
	at.Base, at.Link, at.OnDemand = at.Link, m.Name, true
}

// onItself tells whether an address was last put on the interface that it is resolved to.
func (p *Places) onItself(at Placement) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, group := range p.placed {
		for _, was := range group.places {
			if was.Instance == at.Instance && was.Given == at.Given && was.Address.Prefix.Addr() == at.Address.Prefix.Addr() {
				return was.Link == at.Link && was.Err == nil
			}
		}
	}
	return false
}

// virtualOf are the interfaces with a virtual MAC address that these places need, with the
// names to try.
func virtualOf(places []Placement, instances []state.Instance, c *config.Config) map[VirtualMAC][]string {
	want := make(map[VirtualMAC][]string)
	for _, at := range places {
		key := VirtualMAC{at.Carrier(), at.VMAC}
		if at.VMAC == "" || key.Base == "" || want[key] != nil {
			continue
		}
		want[key] = vmacNames(at, instances, c)
	}
	return want
}

// vmacNames are the names for the interface of an address: the one in this node's file, or
// as keepalived makes them.
func vmacNames(at Placement, instances []state.Instance, c *config.Config) []string {
	of := &config.VMAC{Prefix: c.Global.VMACPrefix}
	if at.Address.VMAC != "" {
		of.Prefix = c.Global.VMACAddrPrefix
	}
	for _, in := range c.Instances {
		if in.Name != at.Instance {
			continue
		}
		of = cmp.Or(in.VMAC, of)
		for _, a := range in.Addresses {
			if a.VMAC != nil && a.Prefix.Addr() == at.Address.Prefix.Addr() {
				of = a.VMAC
			}
		}
	}
	if of.Name != "" {
		return []string{of.Name}
	}
	number := uint8(0)
	if mac, err := net.ParseMAC(at.VMAC); err == nil {
		number = mac[len(mac)-1]
	}
	if i := indexInstance(instances, at.Instance); i >= 0 && instances[i].VirtualRouterID > 0 {
		number = uint8(instances[i].VirtualRouterID)
	}
	return vmac.Names(cmp.Or(of.Prefix, vmac.DefaultPrefix), number, at.Address.Prefix.Addr().Is6())
}

// listen adds the interfaces of an address to those to listen on, by name, with an address
// to ask for. Nothing is asked from a virtual MAC address.
func listen(on map[string]netip.Addr, a vip.Address) {
	if a.Base != "" {
		on[a.Link] = netip.Addr{}
	}
	if _, ok := on[a.Carrier()]; !ok {
		on[a.Carrier()] = a.Prefix.Addr()
	}
}
