package guard

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// A residue is the state that a dead process of an instance left in the kernel.
type residue struct {
	// guarded is set if a packet filter is in place. addrs are its armed addresses, as far as they
	// could be read.
	guarded bool
	addrs   []netip.Addr
	table   bool               // there is an nftables table
	fences  map[netip.Addr]int // the links of its fenced addresses
	// until is when the last lease of an armed address expires, on CLOCK_BOOTTIME, or 0 if there is
	// no lease. It is unreliable if unread is not nil.
	until  time.Duration
	leased bool  // an armed address belongs to a group, so Guard.Carry has not taken it
	unread error // why some of the state could not be read
}

// groupsOf has the group or the fence of each address in a mechanism.
type groupsOf map[netip.Addr]uint32

// add merges the state that one mechanism left.
func (e *residue) add(entries groupsOf, until time.Duration) {
	e.guarded = true
	for a, group := range entries {
		e.leased = e.leased || !isFence(group) && group != slotInherited
		if a = canonical(a); isFence(group) {
			e.fences[a] = int(group & fenceLink)
		} else if a.IsValid() && !slices.Contains(e.addrs, a) {
			e.addrs = append(e.addrs, a)
		}
	}
	e.until = max(e.until, until)
}

// survey reads the state that earlier processes of an instance left, for all mechanisms.
func survey(nl *netlink.Handle, ns *netNS, pinDir, instance string, now func() time.Duration) residue {
	e := residue{fences: map[netip.Addr]int{}}
	pinned := false // the maps were read from a bpffs, so the filters need not be readable
	var errs []error
	for _, b := range pinBases(pinDir) {
		addrs, until, found, err := pinnedResidue(filepath.Join(b.dir, instanceDir(instance, ns.inode)))
		if found {
			e.add(addrs, until)
		}
		pinned = pinned || found && err == nil
		errs = append(errs, err)
	}
	program, found, err := clsactProgram(nl, instance)
	if found {
		var addrs groupsOf
		var until time.Duration
		if addrs, until, err = programResidue(program); err != nil && pinned {
			err = nil
		}
		e.add(addrs, until)
	}
	errs = append(errs, err)
	addrs, left, found, err := nftResidue(ns, nftTableName(instance))
	e.table = found
	if found {
		until := time.Duration(0)
		if left > 0 {
			until = now() + left
		}
		e.add(addrs, until)
	}
	e.unread = errors.Join(append(errs, err)...)
	return e
}

// inherit returns the addresses that must be silent from the start: those that are on an interface
// and were armed by an earlier process of this instance, or are in Options.Leftovers. Without this,
// replacing the old programs by new ones with an empty map would open the gate for them. It also
// takes over the fences, and fences the links of those addresses for the time after their removal.
func (g *Guard) inherit() ([]netip.Addr, error) {
	e := survey(g.nl, g.ns, g.opts.PinDir, g.opts.Instance, g.opts.Now)
	g.foundTable = e.table
	if e.carries(g.opts) {
		g.carrying.until = e.until
	}
	candidates := slices.Concat(g.opts.Leftovers, e.addrs)
	if len(candidates)+len(e.fences) == 0 {
		return nil, e.unread
	}
	list, err := listAddresses(g.nl, nil)
	present, links := map[netip.Addr]bool{}, map[netip.Addr]int{}
	for _, a := range list {
		if ip, ok := onLink(a.IP, a.LinkIndex); ok {
			present[ip], links[ip] = true, a.LinkIndex
			delete(e.fences, ip)
		}
	}
	var out []netip.Addr
	for _, a := range candidates {
		there := among(present, a)
		if err != nil {
			there = []netip.Addr{canonical(a)}
		}
		for _, a := range there {
			if a.IsValid() && !slices.Contains(out, a) {
				out = append(out, a)
			}
		}
	}
	for _, a := range out {
		if links[a] != 0 {
			e.fences[a] = links[a]
		}
	}
	g.fences.inherited, g.fences.inheritedUntil = e.fences, g.opts.Now()+inheritFencesFor
	return out, errors.Join(e.unread, err)
}

// pinnedResidue reads the pin directory of an earlier process. It prefers the pinned maps, and
// falls back to the maps of the pinned links' programs.
func pinnedResidue(dir string) (addrs groupsOf, until time.Duration, found bool, err error) {
	if m, err := ebpf.LoadPinnedMap(filepath.Join(dir, vipsPin), nil); err == nil {
		defer m.Close()
		d, err := ebpf.LoadPinnedMap(filepath.Join(dir, deadlinesPin), nil)
		if err != nil {
			addrs, _, readErr := mapsResidue(m, nil)
			return addrs, 0, true, errors.Join(fmt.Errorf("bpf: deadlines of an earlier process: %w", err), readErr)
		}
		defer d.Close()
		addrs, until, err = mapsResidue(m, d)
		return addrs, until, true, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, 0, false, nil
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "link_") {
			continue
		}
		lk, err := link.LoadPinnedLink(filepath.Join(dir, e.Name()), nil)
		if err != nil {
			continue
		}
		info, err := lk.Info()
		lk.Close()
		if err == nil {
			addrs, until, err = programResidue(info.Program)
			return addrs, until, true, err
		}
	}
	return nil, 0, false, nil
}

// programResidue reads the maps of an earlier process's program. Opening eBPF objects by ID needs
// CAP_SYS_ADMIN.
func programResidue(id ebpf.ProgramID) (groupsOf, time.Duration, error) {
	p, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return nil, 0, fmt.Errorf("bpf: open program %d of an earlier process: %w", id, err)
	}
	defer p.Close()
	info, err := p.Info()
	if err != nil {
		return nil, 0, fmt.Errorf("bpf: program %d: %w", id, err)
	}
	var vips, deadlines *ebpf.Map
	ids, _ := info.MapIDs()
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			return nil, 0, fmt.Errorf("bpf: open map %d of an earlier process: %w", id, err)
		}
		defer m.Close()
		switch {
		case m.Type() == ebpf.Hash && m.ValueSize() == vipsEntryGroup:
			vips = m
		case m.Type() == ebpf.Array:
			deadlines = m
		}
	}
	if vips == nil {
		return nil, 0, nil // An older version's program of a virtual MAC has no addresses.
	}
	return mapsResidue(vips, deadlines)
}

// mapsResidue returns the entries in the maps of an earlier process, and the latest
// deadline of their groups.
func mapsResidue(vips, deadlines *ebpf.Map) (addrs groupsOf, until time.Duration, err error) {
	if vips.KeySize() != 16 || vips.ValueSize() != vipsEntryGroup {
		return nil, 0, errors.New("bpf: not an address map of raftvip")
	}
	var (
		key    [16]byte
		group  uint32
		groups = map[uint32]bool{slotInherited: true} // a process can carry a lease without addresses
	)
	addrs = groupsOf{}
	it := vips.Iterate()
	for it.Next(&key, &group) {
		if addrs[addrOf(key)] = group; !isFence(group) {
			groups[group] = true
		}
	}
	if err := it.Err(); err != nil {
		return addrs, 0, fmt.Errorf("bpf: read address map: %w", err)
	}
	if deadlines == nil {
		return addrs, 0, nil
	}
	for group := range groups {
		var at uint64
		if err := deadlines.Lookup(group, &at); err != nil {
			return addrs, 0, fmt.Errorf("bpf: read deadline of group %d: %w", group, err)
		}
		until = max(until, time.Duration(at))
	}
	return addrs, until, nil
}

// listAddresses lists the addresses of the namespace, or of one link.
func listAddresses(nl *netlink.Handle, on netlink.Link) (list []netlink.Addr, err error) {
	list, err = nldump.Addresses(func() ([]netlink.Addr, error) { return nl.AddrList(on, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return list, nil
}

// presentAddresses returns all addresses on interfaces of the namespace.
func presentAddresses(nl *netlink.Handle) (map[netip.Addr]bool, error) { return addressesOn(nl, nil) }

// addressesOn returns the addresses on one link, or on all.
func addressesOn(nl *netlink.Handle, on netlink.Link) (map[netip.Addr]bool, error) {
	list, err := listAddresses(nl, on)
	if err != nil {
		return nil, err
	}
	out := make(map[netip.Addr]bool, len(list))
	for _, a := range list {
		if ip, ok := onLink(a.IP, a.LinkIndex); ok {
			out[ip] = true
		}
	}
	return out, nil
}

// stillThere returns those of addrs that are on an interface, sorted. If the addresses cannot be
// listed, all count as present.
func stillThere(nl *netlink.Handle, addrs []netip.Addr) []netip.Addr {
	if len(addrs) == 0 {
		return nil
	}
	present, err := presentAddresses(nl)
	var out []netip.Addr
	for _, a := range addrs {
		if err != nil || len(among(present, a)) > 0 {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// sweep disarms inherited addresses that are no longer on any interface. An entry must outlive its
// address, but then become a fence, or a router would drop the packets that it forwards to the new owner.
func (g *Guard) sweep() error {
	if len(g.inheritedNow()) == 0 {
		return nil
	}
	present, err := g.claimedAddresses()
	if err != nil {
		return err
	}
	g.arming.Lock()
	defer g.arming.Unlock()
	var gone []netip.Addr
	for a, group := range g.armed {
		if group == slotInherited && !present[a] {
			gone = append(gone, a)
		}
	}
	return g.disarm(gone)
}

// inheritedNow returns the inherited addresses that have not been armed or disarmed since.
func (g *Guard) inheritedNow() []netip.Addr {
	g.arming.Lock()
	defer g.arming.Unlock()
	var out []netip.Addr
	for a, group := range g.armed {
		if group == slotInherited {
			out = append(out, a)
		}
	}
	return out
}
