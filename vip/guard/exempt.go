package guard

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// exemptions describe the packets that no fence judges. A value is never changed.
type exemptions struct {
	// ownMACs are those of all interfaces. A frame with another one belongs to a guest, such as a macvlan container.
	ownMACs  map[[6]byte]bool
	services map[netip.AddrPort]bool
}

// Admit replaces the set of services for which this node is a real server of a load balancer with direct
// routing. Their packets pass a fence, as do the address's ICMP and fragments. Port 0 stands for all IP
// packets. The node still does not claim a fenced address, and an armed address has no exception.
func (g *Guard) Admit(services []netip.AddrPort) error {
	if len(services) > MaxAddresses {
		return fmt.Errorf("guard: admit: more than %d services", MaxAddresses)
	}
	admitted := make(map[netip.AddrPort]bool, len(services))
	for _, s := range services {
		a := canonical(s.Addr())
		if err := checkAddr(a); err != nil {
			return fmt.Errorf("guard: admit: %w", err)
		}
		admitted[netip.AddrPortFrom(a, s.Port())] = true
	}
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() {
		return errClosed
	}
	g.fences.exempt.services = admitted
	return g.backend.exempt(g.fences.exempt)
}

// learnMACs tells the mechanism which frames are this node's. It also retries an Admit that has failed.
func (g *Guard) learnMACs(own map[[6]byte]bool) error {
	g.arming.Lock()
	defer g.arming.Unlock()
	g.fences.exempt.ownMACs = own
	return g.backend.exempt(g.fences.exempt)
}

func (e exemptions) equal(o exemptions) bool {
	return maps.Equal(e.ownMACs, o.ownMACs) && maps.Equal(e.services, o.services)
}

func (e exemptions) addresses() map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for s := range e.services {
		all[s.Addr()] = true
	}
	return all
}

// claimedAddresses is presentAddresses without the copies that a real server keeps on an interface without ARP.
func (g *Guard) claimedAddresses() (map[netip.Addr]bool, error) {
	links, err := listLinks(g.nl)
	if err != nil {
		return nil, err
	}
	list, err := listAddresses(g.nl, nil)
	g.arming.Lock()
	admitted := g.fences.exempt.addresses()
	g.arming.Unlock()
	claimed := map[netip.Addr]bool{}
	for _, a := range list {
		ip, ok := onLink(a.IP, a.LinkIndex)
		hidden := admitted[ip] && slices.ContainsFunc(links, func(l netlink.Link) bool {
			return l.Attrs().Index == a.LinkIndex && l.Attrs().RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP) != 0
		})
		if ok && !hidden {
			claimed[ip] = true
		}
	}
	return claimed, err
}
