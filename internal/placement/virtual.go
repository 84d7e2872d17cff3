package placement

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vip"
)

// A VirtualMAC identifies an interface by its virtual MAC address and its parent interface.
type VirtualMAC struct{ Base, Address string }

// Made is the result of creating a VirtualMAC. Both fields are empty while creation is pending.
type Made struct {
	Name string // of the interface
	Err  string // why it could not be created
}

// VirtualMACs creates the virtual MAC interfaces that ownership groups need.
type VirtualMACs interface {
	// Follow sets the interfaces that a group needs, with the names to try for each. The group is
	// identified by its gate number in the guard. With yield, a virtual router is waiting to make the
	// others itself. Follow does not block.
	Follow(gate uint32, want map[VirtualMAC][]string, yield bool)
	// Made returns the result for each interface. The returned map is immutable.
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

// onVirtual moves an address to the interface with its virtual MAC address. If that interface is
// pending, the address waits, because some neighbours keep the first MAC address they learn. An
// address that is already on the parent interface keeps serving there meanwhile.
func (p *Resolver) onVirtual(at *Placement, made map[VirtualMAC]Made) {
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

// onItself reports whether an address was last put directly on its resolved interface.
func (p *Resolver) onItself(at Placement) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, group := range p.resolved {
		for _, was := range group.placements {
			if was.Instance == at.Instance && was.Given == at.Given && was.Address.Prefix.Addr() == at.Address.Prefix.Addr() {
				return was.Link == at.Link && was.Err == nil
			}
		}
	}
	return false
}

// virtualOf returns the virtual MAC interfaces that the placements need, with the names to try.
func virtualOf(placements []Placement, instances []state.Instance, c *config.Config) map[VirtualMAC][]string {
	want := make(map[VirtualMAC][]string)
	for _, at := range placements {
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
	if in := c.InstancesFor(instances)[at.Instance]; in != nil {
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

// listen adds the interfaces of an address to the set watched for traffic, each with an address to
// probe for. No probe is sent from a virtual MAC address.
func listen(on map[string]netip.Addr, a vip.Address) {
	if a.Base != "" {
		on[a.Link] = netip.Addr{}
	}
	if _, ok := on[a.Carrier()]; !ok {
		on[a.Carrier()] = a.Prefix.Addr()
	}
}

// guardWithin is how long the guard may need for a virtual MAC interface that was just made.
const guardWithin = time.Second

// unguarded returns the fault of a link that the guard does not cover, or "". A virtual MAC interface is
// made anew when VRRP is turned on or off, which must not move the addresses. No address is added
// before the guard covers its link.
func (p *Resolver) unguarded(link string, g resolvedGroup) string {
	why := p.Unguarded(link)
	p.mu.Lock()
	defer p.mu.Unlock()
	if why == "" {
		delete(p.unguardedSince, link)
		return ""
	}
	if !slices.ContainsFunc(g.addrs, func(a vip.Address) bool { return a.Link == link && a.Base != "" }) {
		return why
	}
	if p.unguardedSince == nil {
		p.unguardedSince = make(map[string]time.Duration)
	}
	if p.unguardedSince[link] = cmp.Or(p.unguardedSince[link], boottime.Now()); boottime.Now()-p.unguardedSince[link] < guardWithin {
		return ""
	}
	return why
}
