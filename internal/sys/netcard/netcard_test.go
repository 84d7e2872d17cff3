package netcard

import (
	"os"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

// A row is an interface. Its index is its position, from 1.
type row struct {
	kind, encap    string
	parent, master int
	parentAbroad   bool
}

// links is a table in the order of the indexes.
type links []netlink.Link

func (all links) link(index int) (netlink.Link, error) {
	if index > len(all) {
		return nil, os.ErrNotExist
	}
	return all[index-1], nil
}

func (all links) ports(master int) (indexes []int, _ error) {
	for _, l := range all {
		if l.Attrs().MasterIndex == master {
			indexes = append(indexes, l.Attrs().Index)
		}
	}
	return indexes, nil
}

func TestCardsBelow(t *testing.T) {
	on := func(kind string, parent int) row { return row{kind: kind, encap: "ether", parent: parent} }
	in := func(kind string, master int) row { return row{kind: kind, encap: "ether", master: master} }
	one := func(kind string) row { return on(kind, 0) }
	for name, tt := range map[string]struct {
		rows []row
		want []int // of the first
	}{
		"a card":                        {[]row{one("device")}, []int{1}},
		"a veth":                        {[]row{on("veth", 2), one("tuntap")}, []int{1}},
		"a VLAN on a card":              {[]row{on("vlan", 2), one("device")}, []int{2}},
		"a bond of cards":               {[]row{one("bond"), in("device", 1), in("device", 1)}, []int{2, 3}},
		"a bridge on a bond's VLAN":     {[]row{one("bridge"), {kind: "vlan", parent: 3, master: 1}, one("bond"), in("device", 3)}, []int{4}},
		"no such interface":             {nil, nil},
		"lo":                            {[]row{{kind: "device", encap: "loopback"}}, nil},
		"a dummy":                       {[]row{one("dummy")}, nil},
		"WireGuard":                     {[]row{{kind: "wireguard", encap: "none"}}, nil},
		"a tap, which has Ethernet":     {[]row{one("tuntap")}, nil},
		"a VXLAN on a card":             {[]row{on("vxlan", 2), one("device")}, nil},
		"a VLAN on a tap":               {[]row{on("vlan", 2), one("tuntap")}, nil},
		"a bridge with a tap":           {[]row{one("bridge"), in("device", 1), in("tuntap", 1)}, nil},
		"a bridge without ports":        {[]row{one("bridge"), one("device")}, nil},
		"a parent in another namespace": {[]row{{kind: "macvlan", parent: 2, parentAbroad: true}, one("device")}, nil},
		"a loop":                        {[]row{on("vlan", 1)}, nil},
	} {
		var all links
		for i, r := range tt.rows {
			attrs := netlink.LinkAttrs{Index: i + 1, EncapType: r.encap, ParentIndex: r.parent, MasterIndex: r.master, NetNsID: -1}
			if r.parentAbroad {
				attrs.NetNsID = 0
			}
			all = append(all, &netlink.GenericLink{LinkAttrs: attrs, LinkType: r.kind})
		}
		if got, err := below(all, 1, maxDepth); !slices.Equal(got, tt.want) || (err != nil) != (all == nil) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, tt.want)
		}
	}
}
