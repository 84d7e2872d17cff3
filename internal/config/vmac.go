package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A VMAC is an interface with a virtual MAC address that carries virtual addresses (use_vmac).
type VMAC struct {
	// Name is that of the interface, "" for one made of Prefix (vmac_prefix or
	// vmac_addr_prefix) and the virtual_router_id.
	Name, Prefix string
	// Address is nil for that of the virtual router (RFC 9568, 7.3): 00:00:5e:00:01:VRID, or
	// 02 in the place of 01 where the addresses are IPv6.
	Address net.HardwareAddr
}

// short tells whether Address still lacks its last byte, which is the virtual_router_id.
func (v *VMAC) short() bool { return len(v.Address) == 5 }

func (v *VMAC) text() string {
	if v == nil {
		return ""
	}
	return joinWords("use_vmac", v.Name, v.Address.String())
}

// maxVMACPrefix leaves room for "99.255" in the name of an interface.
const maxVMACPrefix = 9

// vmacPrefix reads vmac_prefix and vmac_addr_prefix.
func (l *loader) vmacPrefix(n *syntax.Node) (string, bool) {
	const allowed = "the beginning of an interface name, 1 to 9 bytes"
	v, ok := l.value(n, allowed)
	return v, ok && l.require(len(v) <= maxVMACPrefix, n, allowed) && l.interfaceName(n.Pos, n.Keyword(), v)
}

// useVMAC reads the words after use_vmac: [NAME] [MAC]. A MAC address of five bytes gets
// the virtual_router_id as its last one.
func (l *loader) useVMAC(pos Pos, words []string) *VMAC {
	v := &VMAC{}
	for i, word := range words {
		text, length := word, 6
		if strings.Count(word, ":") == 4 {
			text, length = word+":00", 5
		}
		mac, err := net.ParseMAC(text)
		switch {
		case err != nil && i == 0:
			if l.interfaceName(pos, "use_vmac", word) {
				v.Name = word
			}
		case err != nil || len(mac) != 6 || mac[0]&1 != 0:
			l.errorf(pos, "use_vmac %s: must be a unicast MAC address, such as 02:00:00:00:00:01", shorten(word))
		case [5]byte(mac) == [5]byte{0x00, 0x00, 0x5e, 0x00, 0x01}, [5]byte(mac) == [5]byte{0x00, 0x00, 0x5e, 0x00, 0x02}:
			l.warnf(pos, "use_vmac %s: ignored, as in keepalived: MAC addresses in this range are derived from virtual_router_id", shorten(word))
		default:
			v.Address = mac[:length]
		}
	}
	return v
}

// vmacName returns the name of the interface that an instance's use_vmac creates, or "".
func (l *loader) vmacName(in *instanceBlock) string {
	if in.VMAC == nil {
		return ""
	}
	return cmp.Or(in.VMAC.Name, fmt.Sprintf("%s.%d", l.cfg.Global.VMACPrefix, in.VirtualRouterID))
}

// dropDev takes the instance's virtual MAC interface off the lines that can do without it.
func (in *instanceBlock) dropDev(vmacName string) {
	// An address without dev goes there anyway. With dev it would wait for an interface that is only created for the former.
	for i, a := range in.Addresses {
		if a.Dev == vmacName {
			in.Addresses[i].Dev = ""
		}
	}
	// The kernel refuses a gateway on that interface while the route to its subnet is on the parent.
	for _, r := range in.Routes {
		for i, h := range r.Hops {
			if foundByGateway := h.Via.IsValid() && !h.Via.IsLinkLocalUnicast() && !h.Onlink; foundByGateway && h.Dev == vmacName {
				r.Hops[i].Dev = ""
			}
		}
	}
}

// resolveVMAC settles which addresses of an instance are on interfaces with a virtual MAC
// address. The instance's use_vmac is for those that name no other interface.
func (l *loader) resolveVMAC(in *instanceBlock) {
	all := []*VMAC{in.VMAC}
	if in.VMAC != nil {
		in.VMAC.Prefix = l.cfg.Global.VMACPrefix
	}
	for i := range in.Addresses {
		a := &in.Addresses[i]
		if a.VMAC != nil {
			a.VMAC.Prefix = l.cfg.Global.VMACAddrPrefix
		}
		switch elsewhere := a.Dev != "" && a.Dev != in.Interface; {
		case in.vrrp != nil && (a.VMAC != nil || in.vmacAddr && elsewhere):
			l.warnf(a.Pos, "virtual address %s: no virtual MAC address of its own where vrrp is %s; it is on the interface itself", a.Prefix, in.vrrp.Mode)
			a.VMAC = nil
		case in.vrrp != nil || a.VMAC != nil:
		case elsewhere && in.vmacAddr:
			a.VMAC = &VMAC{Prefix: l.cfg.Global.VMACAddrPrefix}
		case a.Dev != "" && !elsewhere && in.VMAC != nil:
			v := *in.VMAC
			a.VMAC = &v
		}
		all = append(all, a.VMAC)
	}
	numbered := in.VirtualRouterID != 0 || l.pos(in, "virtual_router_id") != (Pos{}) || in.vrrp != nil // else an error already
	for _, v := range slices.DeleteFunc(all, func(v *VMAC) bool { return v == nil }) {
		if !numbered && (v.Address == nil || v.short()) {
			l.errorf(in.Pos, "vrrp_instance %s: missing virtual_router_id; must be between 1 and 255 with use_vmac, whose MAC address ends with it", shorten(in.Name))
			return
		}
		if v.short() {
			v.Address = append(slices.Clone(v.Address), byte(in.VirtualRouterID))
		}
	}
}

// sameVMAC tells whether two instances with one virtual_router_id on one interface have
// one virtual MAC address and may have different owners.
func (l *loader) sameVMAC(a, b *instanceBlock) bool {
	if a.VMAC == nil || b.VMAC == nil || a.VMAC.Address.String() != b.VMAC.Address.String() {
		return false
	}
	return a.vrrp != nil || b.vrrp != nil || l.cfg.Raft.Ownership == Separate && a.OwnershipGroup() != b.OwnershipGroup()
}
