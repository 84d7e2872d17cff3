package guard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The table, in the syntax of nft(8). The rules are deliberately simple, because nft 1.0.6 aborts
// when it lists some of the more compact rules that a program can create.
//
//	table netdev raftvip_NAME {
//	    map addr4 { type ipv4_addr : verdict; elements = { 10.0.0.1 : jump gate_0 } }
//	    map addr6 { type ipv6_addr : verdict }
//	    map link6 { type iface_index . ipv6_addr : verdict }    link-local ones
//	    set lease_0 { type ether_type; flags timeout; elements = { ip, arp, ip6 } }
//	    set ticket { type ether_type; flags timeout }
//	    chain gate_0 { meta protocol @lease_0 return; counter drop }
//	    chain guard_in { ip daddr vmap @addr4; ip6 daddr vmap @addr6; iif . ip6 daddr vmap @link6 }
//	    chain guard_sockets { ip saddr 10.0.0.11 tcp sport 61000 tcp flags & rst == 0 jump gate_0 }
//	    chain guard_out { jump guard_sockets; arp saddr ip vmap @addr4; ip saddr vmap @addr4; ip6 saddr vmap @addr6; NA target vmap @addr6; the same by oif in link6 }
//	    chain in_2 { type filter hook ingress device "eth0" priority -500; jump guard_in }
//	    chain out_2 { type filter hook egress device "eth0" priority -500; jump guard_out }
//	    chain out_3 { type filter hook egress device "vrrp.51" priority -500; jump gate_0; jump guard_out }
//	}
//
// A lease set has one element per protocol, because a rule can only look up a field of the packet.
//
// ARP is filtered only on egress. nftables cannot compare sender with target, so an ingress rule
// would also drop the new owner's announcement. Neighbour solicitations are treated in the same
// way: the reply is dropped.
//
// The rule for the target of a neighbour advertisement is listed as "@th,64,128", which nft 1.0.6
// cannot parse again. Without that rule, an announcement from another source address would get out.
const (
	nftIn    = "guard_in"
	nftOut   = "guard_out"
	nftChunk = 256 // elements per message; an attribute holds 64 KiB

	nftSockets = "guard_sockets"

	leasePrefix = "lease_" // begins the names of lease sets
)

var nftPriority = nftables.ChainPriorityRef(-500)

func inChain(ifindex int) string  { return "in_" + strconv.Itoa(ifindex) }
func outChain(ifindex int) string { return "out_" + strconv.Itoa(ifindex) }

func gateChain(group uint32) string {
	if isFence(group) {
		return fmt.Sprintf(fenceChain, group)
	}
	return fmt.Sprintf("gate_%d", group)
}

// addressKeys are the maps of armed addresses, with the types of their keys.
var addressKeys = map[string]nftables.SetDatatype{
	"addr4": nftables.TypeIPAddr,
	"addr6": nftables.TypeIP6Addr,
	"link6": nftables.MustConcatSetType(nftables.TypeIFIndex, nftables.TypeIP6Addr),
}

func addressMap(t *nftables.Table, name string) *nftables.Set {
	return &nftables.Set{Table: t, Name: name, IsMap: true, KeyType: addressKeys[name], DataType: nftables.TypeVerdict}
}

// nftKey returns the map that an address is in, and its key there.
func nftKey(a netip.Addr) (name string, key []byte) {
	switch {
	case a.Is4():
		return "addr4", a.AsSlice()
	case isLinkLocal(a):
		return "link6", append(binary.NativeEndian.AppendUint32(nil, linkOf(a)), a.AsSlice()...)
	}
	return "addr6", a.AsSlice()
}

// nftAddr is the inverse of nftKey.
func nftAddr(name string, key []byte) (netip.Addr, bool) {
	if name == "link6" && len(key) == 20 {
		return onLink(key[4:], int(binary.NativeEndian.Uint32(key)))
	}
	return netip.AddrFromSlice(key)
}

func timeoutSet(t *nftables.Table, name string) *nftables.Set {
	return &nftables.Set{Table: t, Name: name, HasTimeout: true, KeyType: nftables.TypeEtherType, KeyByteOrder: binaryutil.BigEndian}
}

func (b *nftBackend) leaseSet(group uint32) *nftables.Set {
	return timeoutSet(b.table, leasePrefix+strconv.Itoa(int(group)))
}

func be16(v uint16) []byte { return binary.BigEndian.AppendUint16(nil, v) }

// rebuild replaces the whole table in one transaction. The new table has no leases.
func (b *nftBackend) rebuild(devs map[int]string) error {
	groups := map[uint32]bool{}
	byGroup := map[uint32][]netip.Addr{}
	for a, group := range b.armed {
		groups[group] = true
		byGroup[group] = append(byGroup[group], a)
	}
	for _, group := range b.vmacs {
		groups[group] = true
	}
	for _, s := range b.sockets {
		groups[s.group] = true
	}
	missing := b.tableMissing()
	err := b.transact("make table", func() error {
		b.conn.AddTable(b.table)
		b.conn.DelTable(b.table)
		b.conn.AddTable(b.table)
		for name := range addressKeys {
			if err := b.conn.AddSet(addressMap(b.table, name), nil); err != nil {
				return err
			}
		}
		if err := b.conn.AddSet(timeoutSet(b.table, "ticket"), nil); err != nil {
			return err
		}
		b.addRules()
		if err := b.addHearing(); err != nil {
			return err
		}
		for group := range groups {
			if err := b.addGate(group); err != nil {
				return err
			}
		}
		for group, addrs := range byGroup {
			for start := 0; start < len(addrs); start += nftChunk {
				if err := b.addAddresses(group, addrs[start:min(start+nftChunk, len(addrs))]); err != nil {
					return err
				}
			}
		}
		b.addSockets()
		for ifindex, name := range devs {
			group, vmac := b.vmacs[ifindex]
			b.addDevice(device{index: ifindex, name: name, vmac: vmac, group: group})
		}
		return nil
	})
	if errors.Is(err, unix.ENOBUFS) && missing {
		// Only acknowledgements were lost. The transaction is atomic, so any chain proves its success.
		if have, listErr := b.chains(); listErr == nil && len(have) > 0 {
			err = nil
		}
	}
	if err != nil {
		left := b.remaining(devs) // A device may have gone meanwhile.
		switch {
		case len(left) < len(devs):
			return b.rebuild(left)
		case len(devs) == 0 || groups[slotInherited]:
			// Do not replace a table that silences inherited addresses by one without devices.
			return err
		}
		return b.rebuildSingly(devs)
	}
	b.groups, b.devs = groups, devs
	if b.devs == nil {
		b.devs = map[int]string{}
	}
	return nil
}

// rebuildSingly is rebuild with one transaction for each device, so that a device that the kernel
// refuses does not leave the others unguarded. Guard.Check retries that device.
func (b *nftBackend) rebuildSingly(devs map[int]string) error {
	if err := b.rebuild(nil); err != nil {
		return err
	}
	for ifindex, name := range devs {
		group, vmac := b.vmacs[ifindex]
		err := b.transact("attach to "+name, func() error {
			b.addDevice(device{index: ifindex, name: name, vmac: vmac, group: group})
			return nil
		})
		if err != nil {
			b.log.Error("guard not attached", "interface", name, "err", err)
			continue
		}
		b.devs[ifindex] = name
	}
	return nil
}

// remaining returns the devices that still exist under their names.
func (b *nftBackend) remaining(devs map[int]string) map[int]string {
	left := map[int]string{}
	b.ns.do(func() error {
		for i, name := range devs {
			if ifName(i) == name {
				left[i] = name
			}
		}
		return nil
	})
	return left
}

// restore rebuilds the table after another program deleted it (nft flush ruleset), and has the
// leases written again.
func (b *nftBackend) restore(why string) error {
	if err := b.rebuild(b.devs); err != nil {
		return err
	}
	b.damaged(why)
	for group := range b.dirty {
		if b.deadlines[group].Load() != 0 {
			b.touch(uint32(group))
		}
	}
	return nil
}

func (b *nftBackend) addGate(group uint32) error {
	if isFence(group) {
		b.addFence(group)
		return nil
	}
	lease := b.leaseSet(group)
	if err := b.conn.AddSet(lease, nil); err != nil {
		return err
	}
	c := b.conn.AddChain(&nftables.Chain{Name: gateChain(group), Table: b.table})
	b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: c, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
		&expr.Lookup{SourceRegister: 1, SetName: lease.Name, SetID: lease.ID},
		&expr.Verdict{Kind: expr.VerdictReturn},
	}})
	b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: c, Exprs: []expr.Any{
		&expr.Counter{},
		&expr.Verdict{Kind: expr.VerdictDrop},
	}})
	return nil
}

// addRules writes the chains that filter packets. Offsets are from RFC 826, 791, 8200 and 4861.
func (b *nftBackend) addRules() {
	var (
		network   = expr.PayloadBaseNetworkHeader
		transport = expr.PayloadBaseTransportHeader
		ip4       = be16(unix.ETH_P_IP)
		ip6       = be16(unix.ETH_P_IPV6)
		arp       = be16(unix.ETH_P_ARP)
		in        = b.conn.AddChain(&nftables.Chain{Name: nftIn, Table: b.table})
		out       = b.conn.AddChain(&nftables.Chain{Name: nftOut, Table: b.table})
	)
	field := func(base expr.PayloadBase, off, n uint32, value []byte) []expr.Any {
		return []expr.Any{
			&expr.Payload{DestRegister: 1, Base: base, Offset: off, Len: n},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value},
		}
	}
	vmap := func(base expr.PayloadBase, off, n uint32) []expr.Any {
		name := "addr4"
		if n == 16 {
			name = "addr6"
		}
		return []expr.Any{
			&expr.Payload{DestRegister: 1, Base: base, Offset: off, Len: n},
			&expr.Lookup{SourceRegister: 1, DestRegister: 0, IsDestRegSet: true, SetName: name},
		}
	}
	rule := func(c *nftables.Chain, parts ...[]expr.Any) {
		r := &nftables.Rule{Table: b.table, Chain: c}
		for _, p := range parts {
			r.Exprs = append(r.Exprs, p...)
		}
		b.conn.AddRule(r)
	}
	// byLink is like vmap, for a link-local address on the packet's interface.
	byLink := func(link expr.MetaKey, base expr.PayloadBase, off uint32) []expr.Any {
		return []expr.Any{
			&expr.Meta{Key: link, Register: unix.NFT_REG32_00},
			&expr.Payload{DestRegister: unix.NFT_REG32_01, Base: base, Offset: off, Len: 16},
			&expr.Lookup{SourceRegister: unix.NFT_REG32_00, DestRegister: 0, IsDestRegSet: true, SetName: "link6"},
		}
	}
	advert := append(metaIs(expr.MetaKeyL4PROTO, []byte{unix.IPPROTO_ICMPV6}), field(transport, 0, 1, []byte{136})...)
	rule(in, metaIs(expr.MetaKeyPROTOCOL, ip4), vmap(network, 16, 4))
	rule(in, metaIs(expr.MetaKeyPROTOCOL, ip6), vmap(network, 24, 16))
	rule(in, metaIs(expr.MetaKeyPROTOCOL, ip6), byLink(expr.MetaKeyIIF, network, 24))

	b.conn.AddChain(&nftables.Chain{Name: nftSockets, Table: b.table})
	rule(out, []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: nftSockets}})
	rule(out, metaIs(expr.MetaKeyPROTOCOL, arp), vmap(network, 14, 4))
	rule(out, metaIs(expr.MetaKeyPROTOCOL, ip4), vmap(network, 12, 4))
	rule(out, metaIs(expr.MetaKeyPROTOCOL, ip6), vmap(network, 8, 16))
	rule(out, metaIs(expr.MetaKeyPROTOCOL, ip6), byLink(expr.MetaKeyOIF, network, 8))
	rule(out, metaIs(expr.MetaKeyPROTOCOL, ip6), advert, vmap(transport, 8, 16))
	rule(out, metaIs(expr.MetaKeyPROTOCOL, ip6), advert, byLink(expr.MetaKeyOIF, transport, 8))
}

func (b *nftBackend) addAddresses(group uint32, addrs []netip.Addr) error {
	return b.eachMap(group, addrs, b.conn.SetAddElements)
}

func (b *nftBackend) delAddresses(group uint32, addrs []netip.Addr) error {
	return b.eachMap(group, addrs, b.conn.SetDeleteElements)
}

// eachMap sorts the addresses by map, and calls do for each map that gets elements.
func (b *nftBackend) eachMap(group uint32, addrs []netip.Addr, do func(*nftables.Set, []nftables.SetElement) error) error {
	elements := map[string][]nftables.SetElement{}
	for _, a := range addrs {
		name, key := nftKey(a)
		elements[name] = append(elements[name], nftables.SetElement{
			Key:         key,
			VerdictData: &expr.Verdict{Kind: expr.VerdictJump, Chain: gateChain(group)},
		})
	}
	for name, of := range elements {
		if err := do(addressMap(b.table, name), of); err != nil {
			return err
		}
	}
	for _, f := range b.families() {
		var routed []nftables.SetElement
		for _, e := range elements["addr"+f.name] {
			routed = append(routed, nftables.SetElement{Key: e.Key})
		}
		if group&fenceRouting != 0 && len(routed) > 0 {
			if err := do(f.routed, routed); err != nil {
				return err
			}
		}
	}
	return nil
}

// addDevice adds the base chains of a device. On a device with a virtual MAC address, every
// outgoing frame passes the group's gate first.
func (b *nftBackend) addDevice(dev device) {
	out := []string{nftOut}
	if dev.vmac {
		out = []string{gateChain(dev.group), nftOut}
	}
	for _, c := range []struct {
		name  string
		jumps []string
		hook  *nftables.ChainHook
	}{
		{outChain(dev.index), out, nftables.ChainHookEgress},
		{inChain(dev.index), []string{nftIn}, nftables.ChainHookIngress},
	} {
		chain := b.conn.AddChain(&nftables.Chain{
			Name: c.name, Table: b.table, Type: nftables.ChainTypeFilter,
			Hooknum: c.hook, Priority: nftPriority, Device: dev.name,
		})
		for _, jump := range c.jumps {
			b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: chain, Exprs: []expr.Any{
				&expr.Verdict{Kind: expr.VerdictJump, Chain: jump},
			}})
		}
	}
}

// delDevice deletes those base chains of a device that exist.
func (b *nftBackend) delDevice(ifindex int, have map[string]bool) {
	for _, name := range []string{inChain(ifindex), outChain(ifindex)} {
		if have[name] {
			c := &nftables.Chain{Name: name, Table: b.table}
			b.conn.FlushChain(c)
			b.conn.DelChain(c)
		}
	}
}

// chains returns the names of the table's chains. The result is empty if the table is missing.
func (b *nftBackend) chains() (map[string]bool, error) {
	if err := b.connect(); err != nil {
		return nil, err
	}
	all, err := b.conn.ListChainsOfTableFamily(nftables.TableFamilyNetdev)
	if err != nil {
		b.disconnect()
		return nil, fmt.Errorf("nft: list chains: %w", err)
	}
	have := map[string]bool{}
	for _, c := range all {
		if c.Table.Name == b.table.Name {
			have[c.Name] = true
		}
	}
	return have, nil
}

// oldDevices returns the existing devices that the table of an earlier process is attached to, as a
// map from index to name.
func (b *nftBackend) oldDevices() map[int]string {
	have, err := b.chains()
	if err != nil || len(have) == 0 {
		return nil
	}
	devs := map[int]string{}
	b.ns.do(func() error {
		for name := range have {
			n, ok := strings.CutPrefix(name, "out_")
			if i, err := strconv.Atoi(n); ok && err == nil {
				if dev := ifName(i); dev != "" {
					devs[i] = dev
				}
			}
		}
		return nil
	})
	return devs
}

// drops sums the counters of all gates.
func (b *nftBackend) drops() (Drops, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var d Drops
	if err := b.connect(); err != nil {
		return d, err
	}
	for group := range b.groups {
		rules, err := b.conn.GetRules(b.table, &nftables.Chain{Name: gateChain(group), Table: b.table})
		if err != nil {
			b.disconnect()
			return d, fmt.Errorf("nft: read counters: %w", err)
		}
		for _, r := range rules {
			for _, e := range r.Exprs {
				if c, ok := e.(*expr.Counter); ok {
					d.Total += c.Packets
				}
			}
		}
	}
	return d, nil
}
