package placement

import (
	"cmp"
	"errors"
	"fmt"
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

// Difference lists, one per line, what would change in the cluster if want replaced have. Devices
// and labels may differ between nodes and are not compared. Instances that came from no file belong
// to the operator.
func Difference(have, want []state.Instance, heartbeatHave, heartbeatWant time.Duration) []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	find := func(list []state.Instance, name string) (state.Instance, bool) {
		i := slices.IndexFunc(list, func(in state.Instance) bool { return in.Name == name })
		if i < 0 {
			return state.Instance{}, false
		}
		return list[i], true
	}
	for _, w := range want {
		h, ok := find(have, w.Name)
		if !ok {
			add("instance %s: the file has it, the cluster does not", w.Name)
			for _, h := range have {
				for _, a := range h.Addresses {
					if !h.FromFile && hasAddress(w, a.Prefix.Addr()) {
						add("address %s: in instance %s of the file, in %s of the cluster", a.Prefix, w.Name, h.Name)
					}
				}
			}
			continue
		}
		for _, a := range w.Addresses {
			i := slices.IndexFunc(h.Addresses, func(b state.Address) bool { return nameIn(h, b) == nameIn(w, a) })
			switch {
			case i < 0:
				add("instance %s: address %s is in the file only", w.Name, a.Prefix)
			case h.FromFile && h.Addresses[i].Added:
				add("instance %s: address %s is in the file, and in the cluster by raftvip vip add", w.Name, a.Prefix)
			case !sameAddress(h.Addresses[i], a):
				add("instance %s: address %s is %s in the file, %s in the cluster", w.Name, a.Prefix.Addr(), describeAddress(a), describeAddress(h.Addresses[i]))
			}
		}
		for _, a := range h.Addresses {
			if !a.Added && !slices.ContainsFunc(w.Addresses, func(b state.Address) bool { return nameIn(w, b) == nameIn(h, a) }) {
				add("instance %s: address %s is in the cluster only", w.Name, a.Prefix)
			}
		}
		if groupName(h) != groupName(w) {
			add("instance %s: ownership group is %s in the file, %s in the cluster", w.Name, groupName(w), groupName(h))
		}
		if h.VirtualRouterID != w.VirtualRouterID {
			add("instance %s: virtual_router_id is %d in the file, %d in the cluster", w.Name, w.VirtualRouterID, h.VirtualRouterID)
		}
		if h.VRRP != w.VRRP {
			add("instance %s: vrrp is %s in the file, %s in the cluster", w.Name, vrrpWord(w.VRRP), vrrpWord(h.VRRP))
		} else if h.VRRP != "" && !sameOrder(h, w) {
			add("instance %s: virtual_ipaddress has another order in the file than in the cluster", w.Name)
		}
		if h.VMAC != w.VMAC {
			add("instance %s: use_vmac is %s in the file, %s in the cluster", w.Name, cmp.Or(w.VMAC, "off"), cmp.Or(h.VMAC, "off"))
		}
		if h.GARP != w.GARP {
			add("instance %s: the announcement schedule (garp_*) differs", w.Name)
		}
	}
	if len(want) > 0 {
		for _, h := range have {
			if _, ok := find(want, h.Name); !ok && h.FromFile {
				add("instance %s: the cluster has it, the file does not", h.Name)
			}
		}
	}
	if heartbeatWant > 0 && heartbeatHave != heartbeatWant {
		add("heartbeat_timeout is %s in the file, %s in the cluster", heartbeatWant, heartbeatHave)
	}
	return lines
}

func vrrpWord(mode string) string {
	if mode == "" {
		return "off"
	}
	return mode
}

// sameOrder tells whether two instances with the same addresses advertise them in
// the same order.
func sameOrder(a, b state.Instance) bool {
	as, bs := Advertised(a), Advertised(b)
	same := slices.Equal(as, bs)
	slices.SortFunc(as, netip.Addr.Compare)
	slices.SortFunc(bs, netip.Addr.Compare)
	return same || !slices.Equal(as, bs)
}

func sameAddress(a, b state.Address) bool {
	a.Dev, a.Label, b.Dev, b.Label = "", "", "", ""
	a.Added, b.Added = false, false
	return a == b
}

func describeAddress(a state.Address) string {
	s := a.Prefix.String()
	if a.Excluded {
		s += " excluded"
	}
	if a.Brd != "" {
		s += " brd " + a.Brd
	}
	if a.Scope != "" {
		s += " scope " + a.Scope
	}
	if a.Options != "" {
		s += " " + a.Options
	}
	if a.VMAC != "" {
		s += " use_vmac " + a.VMAC
	}
	return s
}

// nameIn returns the key of an address within its instance. The key includes the interface if the
// same address appears on several interfaces.
func nameIn(in state.Instance, a state.Address) string {
	alike := 0
	for _, b := range in.Addresses {
		if b.Prefix.Addr() == a.Prefix.Addr() {
			alike++
		}
	}
	if alike > 1 {
		return a.Prefix.Addr().String() + "%" + a.Dev
	}
	return a.Prefix.Addr().String()
}

func hasAddress(in state.Instance, ip netip.Addr) bool {
	return slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return a.Prefix.Addr() == ip })
}

// Proposal returns the cluster's instances after a reload of this node's file. The result has the
// file's instances, plus the instances and addresses that came from no file. An address added by
// "init --vip" or "vip add" belongs to the file once the file names it too.
func Proposal(have []state.Instance, file []state.Instance) []state.Instance {
	if len(file) == 0 {
		return have // a file without instances changes nothing
	}
	out := slices.Clone(file)
	for _, h := range have {
		var rest []state.Address
		for _, a := range h.Addresses {
			if h.FromFile && !a.Added {
				continue
			}
			if !slices.ContainsFunc(file, func(in state.Instance) bool { return hasAddress(in, a.Prefix.Addr()) }) {
				rest = append(rest, a)
			}
		}
		i := slices.IndexFunc(out, func(o state.Instance) bool { return o.Name == h.Name })
		switch {
		case i >= 0:
			out[i].Addresses = slices.Concat(out[i].Addresses, rest)
		case len(rest) > 0, len(h.Addresses) == 0 && !h.FromFile:
			h.Addresses, h.FromFile = rest, false
			out = append(out, h)
		}
	}
	return out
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
	asked := make(map[string]bool, len(instances))
	for _, in := range instances {
		asked[in.Name] = true
	}
	own := make(map[string]local)
	for _, in := range c.Instances {
		if !asked[in.Name] {
			continue
		}
		l := local{iface: in.Interface, lines: make(map[netip.Addr]config.Address)}
		for _, a := range in.Addresses {
			l.lines[a.Prefix.Addr()] = a
			if a.Dev != "" { // a link-local address may be there on several links
				l.lines[a.Prefix.Addr().WithZone(a.Dev)] = a
			}
		}
		own[in.Name] = l
	}
	var out []Placement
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
	a := vip.Address{Prefix: p.Address.Prefix, Link: p.Link, Base: p.Base, OnDemand: p.OnDemand, Schedule: schedule}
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
	return a, nil
}

// options parses the options of the address. The cluster rejects options that do not parse.
func (p Placement) options() vipaddr.Options {
	o, _ := vipaddr.ParseOptions(p.Address.Options)
	return o
}

// DefaultInstance is the instance that addresses without a file belong to.
func DefaultInstance(addrs []state.Address) state.Instance {
	return state.Instance{Name: "default", Group: state.DefaultGroup, GARP: DefaultGARP(), Addresses: addrs}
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
