package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

// A Subject is what the daemon or the command knows of a node before Gather checks it.
type Subject struct {
	Name    string
	Address string // HOST:PORT
	Witness bool
	// Local is the resolved Address, Peers those of the other members.
	Local netip.AddrPort
	Peers []netip.AddrPort
	// VIPs are the virtual addresses of the cluster.
	VIPs      []VIP
	DataDir   string
	Fresh     bool          // neither init nor join has run
	Heartbeat time.Duration // 0 is not known
	Guard     *Guard        // nil: no daemon, or a witness
	VRRP      bool          // an instance speaks VRRP
	// ClientPorts are the ports about which Facts.ServedOtherwise is asked.
	ClientPorts []uint16
	Proxies     []ProxySubject

	saved    savedRules
	deadline time.Time // for the firewall's rules; zero is no limit
}

// A VIP is a virtual address and the interface that it belongs on; an empty one is
// found by the subnet.
type VIP struct {
	Prefix netip.Prefix
	Link   string
	// VMAC: it has a virtual MAC address, and so an interface of its own on Link.
	VMAC bool
}

// isVIP reports whether an address is virtual.
func (s Subject) isVIP(a netip.Addr) bool {
	return slices.ContainsFunc(s.VIPs, func(v VIP) bool { return v.Prefix.Addr() == a })
}

func (s Subject) virtualAddresses() (all []netip.Addr) {
	for _, v := range s.VIPs {
		all = append(all, v.Prefix.Addr())
	}
	return all
}

// choose keeps, of all interfaces of this host, those that matter: with the node's own
// address, or with a virtual one. The rest are counted if they have addresses.
func (s Subject) choose(all []Interface) (chosen []Interface, others int, missing []string) {
	placed, plain := make(map[string][]netip.Prefix), make(map[string]bool)
	for _, v := range s.VIPs {
		link := v.Link
		if link == "" {
			link = covering(all, v.Prefix.Addr())
		}
		switch {
		case s.Witness:
		case link == "":
			missing = append(missing, fmt.Sprintf("%s: no interface has an address in its subnet", v.Prefix.Addr()))
		case !slices.ContainsFunc(all, func(i Interface) bool { return i.Name == link }):
			missing = append(missing, fmt.Sprintf("%s: there is no interface %s", v.Prefix.Addr(), display.Clean(link)))
		default:
			placed[link] = append(placed[link], v.Prefix)
			plain[link] = plain[link] || !v.VMAC
		}
	}
	for _, i := range all {
		i.VIPs = placed[i.Name]
		i.VMAC = len(i.VIPs) > 0 && !plain[i.Name]
		switch {
		case i.Name == "lo": // nobody else is on it
		case len(i.VIPs) > 0, slices.ContainsFunc(i.Addresses, func(a netip.Prefix) bool { return a.Addr() == s.Local.Addr() }):
			if len(chosen) < maxInterfaces {
				chosen = append(chosen, i)
			}
		case i.Up && (i.has(false) || i.has(true)):
			others++
		}
	}
	if n := len(missing); n > maxMissing {
		missing = append(missing[:maxMissing], fmt.Sprintf("and %d more", n-maxMissing))
	}
	return chosen, others, missing
}

// maxMissing is how many addresses without an interface are named.
const maxMissing = 20

// covering returns the interface whose longest subnet has an address in it, or "".
func covering(all []Interface, a netip.Addr) string {
	name, bits := "", -1
	for _, i := range all {
		for _, p := range i.Addresses {
			if !p.IsSingleIP() && p.Contains(a) && p.Bits() > bits {
				name, bits = i.Name, p.Bits()
			}
		}
	}
	return name
}
