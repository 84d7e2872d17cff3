// Package netcard tells network cards from tunnels and other virtual interfaces.
package netcard

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// maxDepth limits how many interfaces may be stacked on a card.
const maxDepth = 8

// Is reports whether an interface is an Ethernet card, or is built only from such cards, as a VLAN, bond or bridge can be.
// It lists all interfaces, so the caller should keep the result.
func Is(index int) (bool, error) {
	links, err := nldump.Retry(netlink.LinkList)
	if err != nil {
		return false, fmt.Errorf("list interfaces: %w", err)
	}
	return isCard(links, index, maxDepth), nil
}

func isCard(links []netlink.Link, index, depth int) bool {
	at := slices.IndexFunc(links, func(l netlink.Link) bool { return l.Attrs().Index == index })
	if at < 0 || depth == 0 {
		return false
	}
	switch link := links[at].Attrs(); links[at].Type() {
	case "device", "veth": // a veth is a container's card
		return link.EncapType == "ether"
	case "vlan", "macvlan", "ipvlan":
		parentIsHere := link.NetNsID < 0
		return parentIsHere && isCard(links, link.ParentIndex, depth-1)
	case "bond", "team", "bridge":
		ports := slices.DeleteFunc(slices.Clone(links), func(l netlink.Link) bool { return l.Attrs().MasterIndex != index })
		isOther := func(port netlink.Link) bool { return !isCard(links, port.Attrs().Index, depth-1) }
		return len(ports) > 0 && !slices.ContainsFunc(ports, isOther)
	}
	return false
}
