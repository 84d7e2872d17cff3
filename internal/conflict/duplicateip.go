package conflict

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/hostport"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// reachedEvery is how often the names of this node's own addresses are looked up, and
// reachedRetry how soon after a failure.
const (
	reachedEvery = time.Minute
	reachedRetry = 5 * time.Second
)

// This file detects another machine that uses the address at which members reach this node. The two
// may be one machine started twice. Peers then hear only the machine in their neighbour tables, so
// they never detect a second process. A claim causes only a warning, because any host on the link
// can forge one.

// followOwn keeps the listener at this node's own addresses until ctx ends.
func (c *Detector) followOwn(ctx context.Context) {
	for {
		wait := reachedEvery
		if addrs, ok := c.ownAddresses(ctx); ok {
			c.setOwn(addrs)
		} else {
			wait = reachedRetry
		}
		select {
		case <-ctx.Done():
			return
		case <-c.moved:
		case <-time.After(wait):
		}
	}
}

// Moved signals that this node's address has changed. It does nothing if c is nil.
func (c *Detector) Moved() {
	if c == nil {
		return
	}
	wait.Notify(c.moved)
}

// setOwn sets the addresses that are this node's own if an interface has them.
func (c *Detector) setOwn(addrs []netip.Addr) {
	c.listening.Lock()
	defer c.listening.Unlock()
	if !slices.Equal(c.own, addrs) {
		c.own = addrs
		c.listen()
	}
}

// setVirtual sets the virtual addresses to listen for.
func (c *Detector) setVirtual(addrs []netip.Addr) {
	c.listening.Lock()
	defer c.listening.Unlock()
	c.virtual = addrs
	c.listen()
}

// listen is called with listening held.
func (c *Detector) listen() { c.listener.Listen(slices.Concat(c.virtual, c.own)) }

// uses reports whether a claim is for this node's own address, on the link that has it. A virtual
// router's MAC address is ignored: it belongs to whichever router is master (RFC 9568 7.3), and so
// identifies no machine.
func (c *Detector) uses(claim vip.Conflict, links []vip.Link) bool {
	c.listening.Lock()
	own := slices.Contains(c.own, claim.Addr)
	c.listening.Unlock()
	return own && !virtualMAC(claim.MAC) && slices.ContainsFunc(links, func(l vip.Link) bool {
		return l.Index == claim.Link && slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Addr() == claim.Addr })
	})
}

// virtualMAC reports whether a hardware address is a VRRP router's virtual one.
func virtualMAC(mac net.HardwareAddr) bool {
	return len(mac) == 6 && [4]byte(mac) == [4]byte{0, 0, 0x5e, 0} && (mac[4] == 1 || mac[4] == 2)
}

// noteDuplicateIP records another machine's claim of this node's own address. A new claimant is
// accepted only if the links were just listed, because its warning stays for a long time.
func (c *Detector) noteDuplicateIP(claim vip.Conflict, link string, fresh bool) {
	mac, now := claim.MAC.String(), boottime.Now()
	by, member := claimant{claim.Addr, mac}, c.member(mac)
	c.mu.Lock()
	if !fresh && c.duplicates.seen[by] == nil {
		c.mu.Unlock()
		return
	}
	seen, counts, logIt := c.duplicates.note(now, now-handoverClaims, time.Now(), by, link, member)
	var count uint64
	if counts {
		count = seen.count
	}
	c.mu.Unlock()
	if !logIt {
		return
	}
	c.logClaim(&c.duplicates, seen, claim, func(port string) {
		c.log.Error("ANOTHER MACHINE USES THE ADDRESS OF THIS NODE", "address", claim.Addr, "mac", mac, "member", member, "link", link, "port", port, "claims", count)
	})
}

// ReportedDuplicateIPs returns the duplicates of this node's address to report to other nodes, or nil if c is
// nil.
func (c *Detector) ReportedDuplicateIPs() []api.Conflict {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.duplicates.toReport(boottime.Now())
}

// DuplicateIPs returns the machines that have recently used this node's own address.
func (c *Detector) DuplicateIPs() []api.Conflict {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.duplicates.recent(boottime.Now())
}

// ownAddresses returns the addresses at which members reach this node, without wildcard, loopback
// and virtual addresses. ok is false if a host name does not resolve yet.
func (c *Detector) ownAddresses(ctx context.Context) (addrs []netip.Addr, ok bool) {
	ok = true
	for _, address := range c.reached() {
		if host, _, err := net.SplitHostPort(address); err != nil || host == "" {
			continue // every address of the machine
		}
		at, err := hostport.Resolve(ctx, address)
		if err != nil {
			ok = false
			continue
		}
		if a := at.Addr().WithZone(""); !a.IsUnspecified() && !a.IsLoopback() && !slices.Contains(addrs, a) && !c.isVirtual(a) {
			addrs = append(addrs, a)
		}
	}
	return addrs, ok
}
