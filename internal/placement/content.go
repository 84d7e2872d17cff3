package placement

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/vipaddr"
	"github.com/raftvip/raftvip/vip"
)

// InstancesOf returns the cluster-wide part of a node's file. Use InstancesIn if the cluster
// already has instances.
func InstancesOf(c *config.Config) []state.Instance {
	out := make([]state.Instance, 0, len(c.Instances))
	for _, in := range c.Instances {
		if !in.Shared() {
			continue // the cluster does not manage this instance
		}
		if in.Attaches() {
			continue
		}
		i := InstanceOf(in)
		i.Group = GroupOf(c, in)
		out = append(out, i)
	}
	return out
}

// InstanceOf converts an instance of a file to the cluster's form. The result is in the default
// group, because group membership depends on the whole file.
func InstanceOf(in *config.Instance) state.Instance {
	i := state.Instance{
		Name: in.Name, Group: state.DefaultGroup, FromFile: true,
		VirtualRouterID: in.VirtualRouterID, GARP: garpOf(in.GARP),
	}
	if in.VRRP != nil {
		i.VRRP = string(in.VRRP.Mode)
	} else {
		i.VMAC = vmacOf(in, in.VMAC)
	}
	for _, a := range in.Addresses {
		at := addressIn(a)
		at.VMAC = vmacOf(in, a.VMAC)
		i.Addresses = append(i.Addresses, at)
	}
	return i
}

func addressIn(a config.Address) state.Address {
	return state.Address{
		Prefix: a.Prefix, Excluded: a.Excluded, Dev: a.Dev, Brd: a.Brd, Scope: a.Scope, Label: a.Label, Options: a.Options.String(),
	}
}

// Static are the static addresses of a file.
func Static(c *config.Config) []vip.Address {
	var out []vip.Address
	for _, a := range c.Static.Addresses {
		// The text was validated when the file was loaded.
		if at, err := (Placement{Address: addressIn(a), Link: a.Dev}).addressOf(vip.Schedule{}); err == nil {
			out = append(out, at)
		}
	}
	return out
}

func garpOf(g config.GARP) state.GARP {
	return state.GARP{
		MasterDelay: g.MasterDelay, MasterRepeat: g.MasterRepeat,
		MasterRefresh: g.MasterRefresh, MasterRefreshRepeat: g.MasterRefreshRepeat,
		Interval: g.Interval, GNAInterval: g.GNAInterval, Extra: g.Extra, ExtraAll: g.ExtraAll,
	}
}

// ScheduleOf is the announcement schedule of an instance's addresses that have, or have not,
// a virtual MAC address.
func ScheduleOf(g state.GARP, vmac bool) vip.Schedule {
	if g.Extra > 0 && (vmac || g.ExtraAll) && (g.MasterRefresh == 0 || g.Extra < g.MasterRefresh) {
		g.MasterRefresh = g.Extra
	}
	return vip.Schedule{
		Repeat: g.MasterRepeat, Delay: g.MasterDelay, Refresh: g.MasterRefresh, RefreshRepeat: g.MasterRefreshRepeat,
		Interval: g.Interval, GNAInterval: g.GNAInterval,
	}
}

// A Placement is a cluster address resolved to an interface of this node.
type Placement struct {
	Instance string
	Address  state.Address
	// Given is the interface that the cluster names, or "".
	Given string
	// Link is the resolved interface. If Err is set, it is the intended interface or "".
	Link string
	// Base is the parent interface if Link has a virtual MAC address. OnDemand means that Link is
	// up only on the owner.
	Base     string
	OnDemand bool
	// Deprecated is set if this node's file says preferred_lft 0.
	Deprecated bool
	// Preferred is config.Config.Preferred of its line in this node's file.
	Preferred bool
	// Unlisted is set if another node's file gave the group this address, and this node's file has only others.
	Unlisted bool
	// VMAC is the MAC address that its interface is to have, or "" for its own.
	VMAC string
	// Warning explains why the interface is ambiguous. The address stays on its previous interface.
	Warning string
	// Err is why the address cannot be installed; vip.ErrNoLink if its interface may still appear.
	Err error
}

// Resolve resolves the cluster's addresses on this node. The node's own file may override the
// interface or label of an address. sites, which may be nil, remembers the previous interface of
// each address.
func Resolve(instances []state.Instance, c *config.Config, links []vip.Link, sites *Sites) []Placement {
	type local struct {
		iface string
		lines map[netip.Addr]config.Address
	}
	own, filed := make(map[string]local), c.InstancesFor(instances)
	for _, shared := range instances {
		in := filed[shared.Name]
		if in == nil {
			continue
		}
		l := local{iface: in.Interface, lines: make(map[netip.Addr]config.Address)}
		for _, a := range in.Addresses {
			l.lines[a.Prefix.Addr()] = a
			if a.Dev != "" { // a link-local address may be there on several links
				l.lines[a.Prefix.Addr().WithZone(a.Dev)] = a
			}
		}
		own[shared.Name] = l
	}
	byAPI := c.Delivered(instances, config.ByCloud, config.ByProvider)
	total := 0
	for _, in := range instances {
		total += len(in.Addresses)
	}
	out := slices.Grow([]Placement(nil), total)
	for _, in := range instances {
		for _, a := range in.Addresses {
			l, known := own[in.Name]
			given := a.Dev
			line, ok := l.lines[a.Prefix.Addr().WithZone(a.Dev)]
			if !ok {
				line, ok = l.lines[a.Prefix.Addr()]
			}
			if ok {
				a.Dev, a.Label = line.Dev, line.Label
			}
			p := Placement{Instance: in.Name, Address: a, Given: given, VMAC: a.VMAC}
			lacksInstance := !known && in.FromFile && len(own) > 0
			listsOthers := len(l.lines) > 0 || lacksInstance
			p.Deprecated, p.Unlisted = line.Deprecated, listsOthers && !ok && !a.Added
			p.Preferred = c.Preferred(line)
			if given == "" {
				p.VMAC = cmp.Or(a.VMAC, in.VMAC)
			}
			p.Link, p.Warning, p.Err = sites.resolve(in.Name, a.Prefix, a.Dev, l.iface, links)
			if errors.Is(p.Err, vip.ErrNoLink) && a.Dev != "" && !known {
				// The device name comes from another node, so prefer the subnet here.
				if other, warning, err := sites.resolve(in.Name, a.Prefix, "", l.iface, links); err == nil {
					p.Link, p.Warning, p.Err = other, warning, nil
				}
			}
			if unplaced := p.Err != nil && p.Link == ""; unplaced && slices.Contains(byAPI, a.Prefix.Addr()) {
				p.Link, p.Err = Loopback, nil // the provider needs no subnet to deliver it
				p.Address.Prefix = netip.PrefixFrom(a.Prefix.Addr(), a.Prefix.Addr().BitLen())
			}
			if !ok && !strings.HasPrefix(a.Label, p.Link+":") {
				p.Address.Label = "" // that of another node's interface
			}
			out = append(out, p)
		}
	}
	return out
}

// Carrier is the interface through which the address reaches its network: Base if there is
// one, else Link.
func (p Placement) Carrier() string { return cmp.Or(p.Base, p.Link) }

// addressOf converts a placement to the input of the address reconciler.
func (p Placement) addressOf(schedule vip.Schedule) (vip.Address, error) {
	if p.Err != nil {
		return vip.Address{}, p.Err
	}
	a := vip.Address{Prefix: p.Address.Prefix, Link: p.Link, Base: p.Base, OnDemand: p.OnDemand, Deprecated: p.Deprecated, Schedule: schedule}
	if a.Prefix.Addr().Is4() {
		a.Label = p.Address.Label
		var err error
		if a.Broadcast, err = vip.ParseBroadcast(p.Address.Brd, p.Address.Prefix); err != nil {
			return vip.Address{}, err
		}
	}
	scope, err := vip.ParseScope(p.Address.Scope)
	if err != nil {
		return vip.Address{}, err
	}
	a.Scope, a.Options = scope, p.options()
	a.Preferred = a.Preferred || p.Preferred
	return a, nil
}

// options parses the options of the address. The cluster rejects options that do not parse.
func (p Placement) options() vipaddr.Options {
	o, _ := vipaddr.ParseOptions(p.Address.Options)
	return o
}

// DefaultInstance is the instance that addresses without a file belong to.
func DefaultInstance(addrs []state.Address) state.Instance {
	return state.Instance{Name: config.DefaultInstance, Group: state.DefaultGroup, GARP: DefaultGARP(), Addresses: addrs}
}

// DefaultGARP is the announcement schedule of an instance that no file brought in.
func DefaultGARP() state.GARP {
	s := vip.DefaultSchedule()
	return state.GARP{MasterDelay: s.Delay, MasterRepeat: s.Repeat, MasterRefresh: s.Refresh, MasterRefreshRepeat: s.RefreshRepeat}
}

// Advertised returns the addresses sent in VRRP advertisements: those of virtual_ipaddress in
// order, without the excluded ones.
func Advertised(in state.Instance) []netip.Addr {
	var out []netip.Addr
	for _, a := range in.Addresses {
		if !a.Excluded {
			out = append(out, a.Prefix.Addr())
		}
	}
	return out
}

// FileAddresses are the virtual addresses in a file.
func FileAddresses(c *config.Config) []netip.Addr {
	var out []netip.Addr
	for _, in := range c.Instances {
		for _, a := range in.Addresses {
			out = append(out, a.Prefix.Addr())
		}
	}
	return out
}

// HeartbeatOf is the heartbeat timeout that a file asks for, or 0 if it says nothing.
func HeartbeatOf(c *config.Config) time.Duration {
	if c.Raft.HeartbeatPos.Line == 0 {
		return 0
	}
	return c.Raft.HeartbeatTimeout
}
