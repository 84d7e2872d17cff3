package conflict

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// A router with proxy ARP answers this node's own probes or announcements, which looks like a claim.
// This file excuses a claimant that answers probes for any address, because it is the network itself.
// The proxy ARP of Linux answers no probe, and stays a conflict: it routes the address elsewhere, so its clients are lost.

// maxRetestAfter limits the pause between two tests of one machine, which doubles from probeEvery.
// A test is repeated because a frame can be lost.
const maxRetestAfter = 5 * time.Minute

// excuseNetwork tests the claimants until ctx ends. One test at a time bounds the frames.
func (c *Detector) excuseNetwork(ctx context.Context) {
	for ctx.Err() == nil {
		c.mu.Lock()
		s, found := c.virtualIPs.takeSuspect(boottime.Now())
		c.mu.Unlock()
		if found {
			c.test(ctx, s)
			continue
		}
		select {
		case <-c.suspected:
		case <-ctx.Done():
		}
	}
}

// test excuses a claimant's machine if it answers for every address.
func (c *Detector) test(ctx context.Context, s conflict) {
	link, found := linkNamed(c.links(false), s.link)
	mac, err := net.ParseMAC(s.mac)
	if !found || err != nil || !answersAll(ctx, c.host, link, c.probeSource(link, s.addr), s.addr, mac) {
		return
	}
	c.log.Info("ignoring the claims of a machine that answers for every address, as with proxy ARP", "mac", s.mac, "link", s.link)
	c.excuse(s.mac)
}

// answersAll reports whether a machine answers probes for three addresses around ip. It is then the network itself,
// and its answer for ip says nothing. source is as for Prober.AskMachine.
func answersAll(ctx context.Context, host Prober, link vip.Link, source, ip netip.Addr, mac net.HardwareAddr) bool {
	for _, other := range scattered(ip) {
		first, answered, err := host.ProbeConflict(ctx, link.Name, other)
		if answered && !slices.Equal(first, mac) { // a second router was faster
			answered, err = host.AskMachine(ctx, link, mac, source, other)
		}
		if err != nil || !answered {
			return false
		}
	}
	return true
}

// InUse probes for an address on a link, and returns the machine that has it. The network's own answer does not count.
func InUse(ctx context.Context, host Prober, links []vip.Link, linkName string, ip netip.Addr) (mac net.HardwareAddr, used bool, err error) {
	mac, found, err := host.ProbeConflict(ctx, linkName, ip)
	return mac, err == nil && found && !NetworkHasAnswered(ctx, host, links, linkName, ip, mac), err
}

// NetworkHasAnswered reports whether the reply from mac to a command's probe for ip says nothing about that address.
func NetworkHasAnswered(ctx context.Context, host Prober, links []vip.Link, linkName string, ip netip.Addr, mac net.HardwareAddr) bool {
	link, found := linkNamed(links, linkName)
	return found && answersAll(ctx, host, link, netip.Addr{}, ip, mac)
}

// scattered returns addresses near ip that one server is unlikely to have all of.
func scattered(ip netip.Addr) (others []netip.Addr) {
	for _, bits := range []byte{0x2b, 0x55, 0x66} {
		raw := ip.AsSlice()
		raw[len(raw)-1] ^= bits
		other, _ := netip.AddrFromSlice(raw)
		others = append(others, other)
	}
	return others
}

// excuse drops the claims of a router, and ignores further ones.
func (c *Detector) excuse(mac string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &c.virtualIPs
	maps.DeleteFunc(b.seen, func(by claimant, _ *conflict) bool { return by.mac == mac })
	if len(b.network) == maxConflicts {
		b.network = b.network[1:]
	}
	b.network, b.reported = append(b.network, mac), b.recent(boottime.Now())
}
