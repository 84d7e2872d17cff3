// Package netcard tells network cards from tunnels and other virtual interfaces.
package netcard

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// maxDepth limits how many interfaces may be stacked on a card.
const maxDepth = 8

// Is reports whether an interface is an Ethernet card, or is built only from such cards, as a VLAN, bond or bridge can be.
func Is(index int) (bool, error) {
	cards, err := Below(index)
	return len(cards) > 0, err
}

// Below returns the indexes of the cards that an interface is built from, or nil unless [Is] holds.
// It lists the ports of a bridge, so the caller should keep the result.
func Below(index int) ([]int, error) {
	cards, err := below(kernel{}, index, maxDepth)
	if err != nil {
		return nil, fmt.Errorf("examine interface %d: %w", index, err)
	}
	return cards, nil
}

// A table has the interfaces of a machine.
type table interface {
	link(index int) (netlink.Link, error)
	ports(master int) ([]int, error)
}

func below(t table, index, depth int) (cards []int, err error) {
	link, err := t.link(index)
	if err != nil || depth == 0 {
		return nil, err
	}
	var lower []int
	switch attrs := link.Attrs(); link.Type() {
	case "device", "veth": // a veth is a container's card
		if attrs.EncapType == "ether" {
			return []int{index}, nil
		}
	case "vlan", "macvlan", "ipvlan":
		if parentIsHere := attrs.NetNsID < 0; parentIsHere {
			lower = []int{attrs.ParentIndex}
		}
	case "bond", "team", "bridge":
		if lower, err = t.ports(index); err != nil {
			return nil, err
		}
	}
	for _, index := range lower {
		some, err := below(t, index, depth-1)
		if len(some) == 0 {
			return nil, err
		}
		cards = append(cards, some...)
	}
	return cards, nil
}

type kernel struct{}

func (kernel) link(index int) (netlink.Link, error) { return netlink.LinkByIndex(index) }

// ports lets the kernel select them, because a host may have thousands of interfaces.
func (kernel) ports(master int) (indexes []int, err error) {
	messages, err := nldump.Retry(func() ([][]byte, error) {
		request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
		request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
		request.AddData(nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(master))))
		return request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	})
	for _, m := range messages {
		indexes = append(indexes, int(nl.DeserializeIfInfomsg(m).Index))
	}
	return indexes, err
}
