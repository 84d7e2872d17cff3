package netcard

import (
	"testing"

	"github.com/vishvananda/netlink"
)

// A row is an interface. Its index is its position, from 1.
type row struct {
	kind, encap    string
	parent, master int
	parentAbroad   bool
}

func TestIsCard(t *testing.T) {
	on := func(kind string, parent int) row { return row{kind: kind, encap: "ether", parent: parent} }
	in := func(kind string, master int) row { return row{kind: kind, encap: "ether", master: master} }
	one := func(kind string) row { return on(kind, 0) }
	for name, tt := range map[string]struct {
		rows []row
		want bool // of the first
	}{
		"a card":                        {[]row{one("device")}, true},
		"a veth":                        {[]row{on("veth", 2), one("tuntap")}, true},
		"a VLAN on a card":              {[]row{on("vlan", 2), one("device")}, true},
		"a bond of cards":               {[]row{one("bond"), in("device", 1), in("device", 1)}, true},
		"a bridge on a bond's VLAN":     {[]row{one("bridge"), {kind: "vlan", parent: 3, master: 1}, one("bond"), in("device", 3)}, true},
		"no such interface":             {nil, false},
		"lo":                            {[]row{{kind: "device", encap: "loopback"}}, false},
		"a dummy":                       {[]row{one("dummy")}, false},
		"WireGuard":                     {[]row{{kind: "wireguard", encap: "none"}}, false},
		"a tap, which has Ethernet":     {[]row{one("tuntap")}, false},
		"a VXLAN on a card":             {[]row{on("vxlan", 2), one("device")}, false},
		"a VLAN on a tap":               {[]row{on("vlan", 2), one("tuntap")}, false},
		"a bridge with a tap":           {[]row{one("bridge"), in("device", 1), in("tuntap", 1)}, false},
		"a bridge without ports":        {[]row{one("bridge"), one("device")}, false},
		"a parent in another namespace": {[]row{{kind: "macvlan", parent: 2, parentAbroad: true}, one("device")}, false},
		"a loop":                        {[]row{on("vlan", 1)}, false},
	} {
		var links []netlink.Link
		for i, r := range tt.rows {
			attrs := netlink.LinkAttrs{Index: i + 1, EncapType: r.encap, ParentIndex: r.parent, MasterIndex: r.master, NetNsID: -1}
			if r.parentAbroad {
				attrs.NetNsID = 0
			}
			links = append(links, &netlink.GenericLink{LinkAttrs: attrs, LinkType: r.kind})
		}
		if got := isCard(links, 1, maxDepth); got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
