package guard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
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
//	    map link6 { type mark . ipv6_addr : verdict }    link-local ones by interface index; only the next process reads it
//	    set lease_0 { type ether_type; flags timeout; elements = { ip, arp, ip6 } }
//	    set ticket { type ether_type; flags timeout }
//	    chain gate_0 { meta protocol @lease_0 return; counter drop }    see twinSet
//	    chain guard_in { ip daddr vmap @addr4; ip6 daddr vmap @addr6; jump local_in }
//	    chain guard_sockets { ip saddr 10.0.0.11 tcp sport 61000 tcp flags & rst == 0 jump gate_0 }
//	    chain guard_out { jump guard_sockets; arp saddr ip vmap @addr4; ip saddr vmap @addr4; ip6 saddr vmap @addr6; jump local_out; NA jump adverts }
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
// The target of a neighbour advertisement is checked because an announcement can have another source address.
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
	"link6": nftables.MustConcatSetType(nftables.TypeMark, nftables.TypeIP6Addr),
}

func addressMap(t *nftables.Table, name string) *nftables.Set {
	return &nftables.Set{Table: t, Name: name + liveSuffix, IsMap: true, KeyType: addressKeys[name], DataType: nftables.TypeVerdict}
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
	return &nftables.Set{Table: t, Name: name + liveSuffix, HasTimeout: true, KeyType: nftables.TypeEtherType, KeyByteOrder: binaryutil.BigEndian}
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
		if err := errors.Join(b.addHearing(), b.writeExemptions()); err != nil {
			return err
		}
		b.seal(nftIn, nftOut)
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
		return b.writeIPv6(b.armed)
	})
	if errors.Is(err, unix.ENOBUFS) && missing {
		// Only acknowledgements were lost. The transaction is atomic, so any set proves its success.
		if sets, listErr := b.sets(); listErr == nil && slices.ContainsFunc(sets, isLive) {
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
	b.rewriteLeases()
	return nil
}

func (b *nftBackend) rewriteLeases() {
	for group := range b.dirty {
		if b.deadlines[group].Load() != 0 {
			b.touch(uint32(group))
		}
	}
}

func (b *nftBackend) addGate(group uint32) error {
	if isFence(group) {
		b.writeFence(group)
		return nil
	}
	lease, twin := b.leaseSet(group), b.twinSet(group)
	if err := errors.Join(b.conn.AddSet(lease, nil), b.conn.AddSet(twin, nil)); err != nil {
		return err
	}
	c := b.conn.AddChain(&nftables.Chain{Name: gateChain(group), Table: b.table})
	b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: c, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
		&expr.Lookup{SourceRegister: 1, SetName: lease.Name, SetID: lease.ID},
		&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1},
		&expr.Lookup{SourceRegister: 1, SetName: twin.Name, SetID: twin.ID, Invert: true},
		&expr.Verdict{Kind: expr.VerdictReturn},
	}})
	b.rule(c.Name, thenDrop)
	return nil
}

// addRules writes the chains that filter packets. Offsets are from RFC 826, 791, 8200 and 4861.
func (b *nftBackend) addRules() {
	for _, name := range slices.Concat([]string{nftIn, nftOut, nftSockets}, ipv6Chains, exemptChains[:]) {
		b.conn.AddChain(b.chain(name))
	}
	ip4, ip6, arp := protocolIs(unix.ETH_P_IP), protocolIs(unix.ETH_P_IPV6), protocolIs(unix.ETH_P_ARP)
	addr4, addr6 := addressMap(b.table, "addr4"), addressMap(b.table, "addr6")
	b.rule(nftIn, ip4, mapField(networkHeader, 16, addr4))
	b.rule(nftIn, ip6, mapField(networkHeader, 24, addr6))
	b.rule(nftIn, ip6, jumpTo(nftLocalIn))

	b.rule(nftOut, jumpTo(nftSockets))
	b.rule(nftOut, arp, mapField(networkHeader, 14, addr4))
	b.rule(nftOut, ip4, mapField(networkHeader, 12, addr4))
	b.rule(nftOut, ip6, mapField(networkHeader, 8, addr6))
	b.rule(nftOut, ip6, jumpTo(nftLocalOut))
	b.rule(nftOut, isAdvert(), jumpTo(nftAdverts))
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

// writeLinkRules writes the rules that name an interface again.
func (b *nftBackend) writeLinkRules(ifindex int) error {
	for group := range b.groups {
		if isFence(group) && int(group&fenceLink) == ifindex {
			b.writeFence(group)
		}
	}
	for a := range b.armed {
		if isLinkLocal(a) && int(linkOf(a)) == ifindex {
			return b.writeIPv6(b.armed)
		}
	}
	return nil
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

func (b *nftBackend) drops() (Drops, error) {
	total, err := b.count(func(uint32) bool { return true })
	return Drops{Total: total}, err
}

func (b *nftBackend) fenceDrops() (uint64, error) { return b.count(isFence) }

// count sums the counters of the gates and fences that match.
func (b *nftBackend) count(match func(group uint32) bool) (total uint64, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.connect(); err != nil {
		return 0, err
	}
	for group := range b.groups {
		if !match(group) {
			continue
		}
		rules, err := b.conn.GetRules(b.table, &nftables.Chain{Name: gateChain(group), Table: b.table})
		if err != nil {
			b.disconnect()
			return 0, fmt.Errorf("nft: read counters: %w", err)
		}
		for _, r := range rules {
			for _, e := range r.Exprs {
				if c, ok := e.(*expr.Counter); ok {
					total += c.Packets
				}
			}
		}
	}
	return total, nil
}
