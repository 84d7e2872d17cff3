package placement

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// Difference lists, one per line, what would change in the cluster if want replaced have. Devices
// and labels may differ between nodes and are not compared. Instances that came from no file belong
// to the operator.
func Difference(have, want []state.Instance, heartbeatHave, heartbeatWant time.Duration) []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	cluster, file := byName(have), byName(want)
	type added struct {
		instance string
		prefix   netip.Prefix
	}
	byCommand := make(map[netip.Addr][]added)
	for _, h := range have {
		for _, a := range h.Addresses {
			if !h.FromFile {
				byCommand[a.Prefix.Addr()] = append(byCommand[a.Prefix.Addr()], added{h.Name, a.Prefix})
			}
		}
	}
	for _, w := range want {
		h, ok := cluster[w.Name]
		if !ok {
			add("instance %s: the file has it, the cluster does not", w.Name)
			for _, a := range w.Addresses {
				for _, b := range byCommand[a.Prefix.Addr()] {
					add("address %s: in instance %s of the file, in %s of the cluster", b.prefix, w.Name, b.instance)
				}
			}
			continue
		}
		lines = append(lines, addressDifference(h, w)...)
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
			if _, ok := file[h.Name]; !ok && h.FromFile {
				add("instance %s: the cluster has it, the file does not", h.Name)
			}
		}
	}
	if heartbeatWant > 0 && heartbeatHave != heartbeatWant {
		add("heartbeat_timeout is %s in the file, %s in the cluster", heartbeatWant, heartbeatHave)
	}
	return lines
}

// OnlyInFile returns the first addresses that a file gives to the cluster, and that the cluster lacks.
func OnlyInFile(s *state.State, c *config.Config) (out []netip.Addr) {
	shared := s.VirtualAddresses()
	for _, ip := range (&state.State{Instances: InstancesOf(c)}).VirtualAddresses() {
		if len(out) < maxListed && !slices.Contains(shared, ip) {
			out = append(out, ip)
		}
	}
	return out
}

// addressDifference is the part of Difference about the addresses of one instance.
func addressDifference(have, want state.Instance) (lines []string) {
	if slices.Equal(have.Addresses, want.Addresses) {
		return nil
	}
	add := func(format string, args ...any) {
		lines = append(lines, "instance "+want.Name+": address "+fmt.Sprintf(format, args...))
	}
	var filed []state.Address
	added := make(map[netip.Addr]state.Address)
	for _, a := range have.Addresses {
		if a.Added {
			added[a.Prefix.Addr()], added[onLink(a, a.Dev)] = a, a
		} else {
			filed = append(filed, a)
		}
	}
	names := namesOf(filed)
	unmatched := make(map[string]state.Address, len(filed))
	for i, name := range names {
		unmatched[name] = filed[i]
	}
	for i, name := range namesOf(want.Addresses) {
		a := want.Addresses[i]
		b, ok := unmatched[name]
		if !ok {
			b, ok = added[onLink(a, a.Dev)]
		}
		delete(unmatched, name)
		switch {
		case !ok:
			add("%s is in the file only", a.Prefix)
		case have.FromFile && b.Added:
			add("%s is in the file, and in the cluster by raftvip vip add", a.Prefix)
		case !sameAddress(b, a):
			add("%s is %s in the file, %s in the cluster", a.Prefix.Addr(), describeAddress(a), describeAddress(b))
		}
	}
	for _, name := range names {
		if a, ok := unmatched[name]; ok {
			add("%s is in the cluster only", a.Prefix)
		}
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

// namesOf returns the key of each of an instance's addresses. The key includes the interface if the
// same address appears on several interfaces.
func namesOf(addresses []state.Address) []string {
	count := make(map[netip.Addr]int, len(addresses))
	for _, a := range addresses {
		count[a.Prefix.Addr()]++
	}
	names := make([]string, len(addresses))
	for i, a := range addresses {
		if names[i] = a.Prefix.Addr().String(); count[a.Prefix.Addr()] > 1 {
			names[i] += "%" + a.Dev
		}
	}
	return names
}

// onLink returns an address's IP. An IPv6 link-local one is a different address on each link, and
// gets the link as its zone.
func onLink(a state.Address, link string) netip.Addr {
	if ip := a.Prefix.Addr(); ip.IsLinkLocalUnicast() {
		return ip.WithZone(link)
	}
	return a.Prefix.Addr()
}

func hasAddress(in state.Instance, ip netip.Addr) bool {
	return slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return a.Prefix.Addr() == ip })
}

// Proposal returns the cluster's instances after a reload of this node's file. The result has the
// file's instances, plus the instances and addresses that came from no file. An address added by
// "init --vip" or "vip add" belongs to the file once the file names it too. A link-local address
// must also be on the same link; c names the interfaces of instances.
func Proposal(have, file []state.Instance, c *config.Config) []state.Instance {
	if len(file) == 0 {
		return have // a file without instances changes nothing
	}
	out, local := slices.Clone(file), c.InstancesByName()
	position, named := make(map[string]int, len(file)), make(map[netip.Addr]bool)
	for i, in := range file {
		position[in.Name] = i
		for _, a := range in.Addresses {
			link := a.Dev
			if own := local[in.Name]; own != nil {
				link = cmp.Or(link, own.Interface)
			}
			named[a.Prefix.Addr()], named[onLink(a, link)] = true, true
		}
	}
	for _, h := range have {
		var rest []state.Address
		for _, a := range h.Addresses {
			if h.FromFile && !a.Added {
				continue
			}
			if !named[onLink(a, a.Dev)] {
				rest = append(rest, a)
			}
		}
		switch i, inFile := position[h.Name]; {
		case inFile:
			out[i].Addresses = slices.Concat(out[i].Addresses, rest)
		case len(rest) > 0, len(h.Addresses) == 0 && !h.FromFile:
			h.Addresses, h.FromFile = rest, false
			out = append(out, h)
		}
	}
	return out
}
