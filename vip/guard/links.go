package guard

import (
	"fmt"
	"path"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// listLinks lists the links of the handle's namespace. It retries if the kernel reports that the
// links changed during the dump.
func listLinks(nl *netlink.Handle) ([]netlink.Link, error) {
	links, err := nldump.Retry(nl.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	return links, nil
}

// tunnelTypes are the link types that carry IP without Ethernet and ARP, in package netlink's words.
// "none" is tun, WireGuard and xfrm; 519 is raw IP and 823 is GRE over IPv6.
var tunnelTypes = []string{"none", "ppp", "ipip", "tunnel6", "sit", "gre", "unknown519", "unknown823"}

// deviceOf describes a link. ok is true for Ethernet devices and tunnels.
func deviceOf(at *netlink.LinkAttrs) (dev device, ok bool) {
	dev = device{index: at.Index, name: at.Name, tunnel: slices.Contains(tunnelTypes, at.EncapType)}
	return dev, dev.tunnel || at.EncapType == "ether"
}

// selectDevices returns the devices to attach to: the Ethernet devices and tunnels that match one of
// the patterns (all, if there are no patterns), and the loopback if local is set.
//
// Attaching only to an address's own interface is not enough, because the kernel answers ARP and
// accepts packets for its addresses on every interface. Bridge ports are left out unless a pattern
// matches them. Their packets for this host also pass the bridge device, and their packets for
// other hosts must not be dropped.
func selectDevices(links []netlink.Link, patterns []string, local bool) []device {
	bridge := map[int]bool{}
	for _, l := range links {
		if t := l.Type(); t == "bridge" || t == "openvswitch" {
			bridge[l.Attrs().Index] = true
		}
	}
	var out []device
	for _, l := range links {
		at := l.Attrs()
		wanted := false
		dev, ok := deviceOf(at)
		switch {
		case at.EncapType == "loopback":
			wanted = local
		case ok:
			if len(patterns) == 0 {
				wanted = !bridge[at.MasterIndex]
			}
			for _, p := range patterns {
				if ok, _ := path.Match(p, at.Name); ok {
					wanted = true
				}
			}
		}
		if wanted {
			out = append(out, dev)
		}
	}
	return out
}
