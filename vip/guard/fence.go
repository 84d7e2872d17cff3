package guard

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"time"
)

// A fence keeps an address silent on one link while the address is not armed. The mechanisms store it
// in place of a group's number, so arming replaces it atomically and costs the owner no further lookup.
// The low bits are the link's index.
const (
	fenceFlag    uint32 = 1 << 31
	fenceRouting uint32 = 1 << 30 // the link forwards, so packets may pass on their way to the owner
	fenceLink           = fenceRouting - 1
)

func isFence(group uint32) bool { return group&fenceFlag != 0 }

// inheritFencesFor is how long the fences of an earlier process wait for the caller to name its addresses.
const inheritFencesFor = 5 * time.Second

// fences belong to a Guard, under its lock arming.
type fences struct {
	wanted, inherited map[netip.Addr]int
	inheritedUntil    time.Duration
	// written has the fence of each address. It is in the kernel unless the address is armed.
	written map[netip.Addr]uint32
	exempt  exemptions
}

// Fence replaces the set of addresses that this node must not answer for while they are not armed. Each
// is given with the index of its link, and is silent only there. Without a fence, a NAT rule or a local
// route answers for an address that is on no interface. Packets of other machines still pass.
//
// Do not fence an address that other software has put on an interface. Fences outlive a crash, and Close
// and Cleanup remove them. Lifetime and Off have none.
func (g *Guard) Fence(links map[netip.Addr]int) error {
	wanted := make(map[netip.Addr]int, len(links))
	for a, link := range links {
		if err := checkAddr(canonical(a)); err != nil {
			return fmt.Errorf("guard: fence: %w", err)
		}
		if link <= 0 || link > int(fenceLink) {
			return fmt.Errorf("guard: fence %v: interface index %d is out of range", a, link)
		}
		wanted[canonical(a)] = link
	}
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() {
		return errClosed
	}
	if len(wanted) > MaxAddresses {
		return fmt.Errorf("guard: fence: more than %d addresses", MaxAddresses)
	}
	g.fences.wanted = wanted
	maps.DeleteFunc(g.fences.inherited, func(a netip.Addr, _ int) bool { return wanted[a] != 0 })
	return g.writeFences()
}

// checkFences follows changes of forwarding, ends inherited fences and retries what has failed.
func (g *Guard) checkFences() error {
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.opts.Now() >= g.fences.inheritedUntil {
		g.fences.inherited = nil
	}
	return errors.Join(g.writeFences(), g.watchDrops())
}

// writeFences writes the fences that differ from the kernel's. The caller holds arming.
func (g *Guard) writeFences() error {
	f := &g.fences
	changed, fenceOf := map[uint32][]netip.Addr{}, g.fenceMaker()
	for _, links := range []map[netip.Addr]int{f.wanted, f.inherited} {
		for a, link := range links {
			fence := fenceOf(a, link)
			if _, armed := g.armed[a]; armed {
				f.written[a] = fence
			} else if f.written[a] != fence {
				changed[fence] = append(changed[fence], a)
			}
		}
	}
	var errs []error
	for a := range f.written {
		if f.wanted[a] != 0 || f.inherited[a] != 0 {
			continue
		}
		if _, armed := g.armed[a]; armed {
			delete(f.written, a)
		} else {
			changed[0] = append(changed[0], a)
		}
	}
	for fence, addrs := range changed {
		errs = append(errs, g.setFence(fence, addrs))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("guard: fence: %w", err)
	}
	return nil
}

// setFence replaces the kernel's entries of the addresses by a fence, or removes them if that is 0. The
// caller holds arming.
func (g *Guard) setFence(fence uint32, addrs []netip.Addr) error {
	write := g.backend.arm
	if fence == 0 {
		write = g.backend.disarm
	}
	if err := write(fence, addrs); err != nil {
		return err
	}
	for _, a := range addrs {
		delete(g.armed, a)
		delete(g.fences.written, a)
		if fence != 0 {
			g.fences.written[a] = fence
		}
	}
	return nil
}

// disarm leaves only their fences of armed addresses. The caller holds arming.
func (g *Guard) disarm(addrs []netip.Addr) error {
	byFence := map[uint32][]netip.Addr{}
	for _, a := range addrs {
		fence := g.fences.written[a]
		byFence[fence] = append(byFence[fence], a)
	}
	var errs []error
	for fence, addrs := range byFence {
		errs = append(errs, g.setFence(fence, addrs))
	}
	return errors.Join(errs...)
}

// fenceMaker returns a function that gives the fence of an address, and reads each sysctl once.
func (g *Guard) fenceMaker() func(a netip.Addr, link int) uint32 {
	type lane struct {
		link int
		is4  bool
	}
	known := map[lane]uint32{}
	return func(a netip.Addr, link int) uint32 {
		l := lane{link, a.Is4()}
		if known[l] == 0 {
			if known[l] = fenceFlag | uint32(link); g.forwards(link, l.is4) {
				known[l] |= fenceRouting
			}
		}
		return known[l]
	}
}

// forwards reports whether the kernel routes packets that arrive on a link. In doubt it does.
func (g *Guard) forwards(link int, is4 bool) bool {
	name := ""
	g.state.Lock()
	if d := g.devices[link]; d != nil {
		name = d.Name
	}
	g.state.Unlock()
	path := "/proc/sys/net/ipv6/conf/all/forwarding"
	if is4 {
		path = "/proc/sys/net/ipv4/conf/" + name + "/forwarding"
	}
	var value, forced []byte
	err := g.ns.do(func() (err error) {
		if !is4 {
			forced, _ = os.ReadFile("/proc/sys/net/ipv6/conf/" + name + "/force_forwarding") // missing before Linux 6.17
		}
		value, err = os.ReadFile(path)
		return err
	})
	return err != nil || string(value) != "0\n" || string(forced) == "1\n"
}
