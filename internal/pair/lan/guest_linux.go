package lan

import (
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// GuestPort implements Hypervisor. A virtual port that also leads to the peer is the bridge's uplink.
func (Kernel) GuestPort(host net.HardwareAddr, peer []string) (string, error) {
	entries, err := netlink.NeighList(0, unix.AF_BRIDGE)
	if err != nil {
		return "", fmt.Errorf("read the forwarding tables of the bridges: %w", err)
	}
	for _, e := range entries {
		leadsToPeer := func(o netlink.Neigh) bool {
			return o.LinkIndex == e.LinkIndex && slices.Contains(peer, o.HardwareAddr.String())
		}
		if !slices.Equal(e.HardwareAddr, host) || slices.ContainsFunc(entries, leadsToPeer) {
			continue
		}
		port, err := netlink.LinkByIndex(e.LinkIndex)
		if err != nil {
			return "", fmt.Errorf("find the bridge port of %s: %w", host, err)
		}
		// A veth within this namespace only joins two bridges, of which the other has the entry too.
		toContainer := port.Type() == "veth" && port.Attrs().NetNsID >= 0
		if toContainer || port.Type() == "tuntap" {
			return port.Attrs().Name, nil
		}
	}
	return "", nil
}
