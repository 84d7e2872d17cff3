package differential

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A layout is how two machines are connected and configured.
type layout struct {
	name string
	// subnets has one entry for each link. The gateway is on the first, and the daemons talk on the last,
	// unless talkOnFirst is set.
	subnets     []netip.Prefix
	talkOnFirst bool
	// cable means that the last link joins the machines back to back.
	cable bool
	// noGateway means that the machines have no default route, and noForwarding that the gateway only answers.
	noGateway, noForwarding bool
	// synced puts the instances into a sync group, and separate gives each an ownership group.
	synced, separate, register bool
	instances                  []instance
	// fixed is the heartbeat timeout, if it is not Timeout. auto lets pauses raise it.
	fixed time.Duration
	auto  bool
	// fastAdverts means that the file has the advert_int of the routers instead of the default.
	fastAdverts bool
	// securesARP is port security that drops ARP probes. securesTypes drops unknown EtherTypes too.
	securesARP, securesTypes bool
	// neighbours adds a second pair with the same secret.
	neighbours bool
	// sampled means that only some sequences of two events run.
	sampled bool
}

// An instance is a vrrp_instance. The first of a layout has a check.
type instance struct {
	link, addresses int
	// preferred is the node with the higher priority.
	preferred int
}

var (
	front  = netip.MustParsePrefix("192.0.2.0/24")
	back   = netip.MustParsePrefix("198.51.100.0/24")
	front6 = netip.MustParsePrefix("2001:db8::/64")
)

// The preferred node varies, because the rules tell the lower ID from the higher.
var basicLayouts = []*layout{
	{name: "one LAN", subnets: []netip.Prefix{front}, instances: []instance{{0, 1, 0}}},
	{name: "no forwarding", subnets: []netip.Prefix{front}, noForwarding: true, instances: []instance{{0, 1, 1}}},
	{name: "two LANs", subnets: []netip.Prefix{front, back}, instances: []instance{{0, 4, 0}, {1, 1, 0}}},
	{name: "own cable", subnets: []netip.Prefix{front, back}, cable: true, instances: []instance{{0, 1, 1}}},
	{name: "routers", subnets: []netip.Prefix{front, back}, noGateway: true, synced: true, instances: []instance{{0, 1, 1}, {1, 1, 1}}},
	{name: "no gateway", subnets: []netip.Prefix{front}, noGateway: true, instances: []instance{{0, 1, 0}}},
	{name: "IPv6", subnets: []netip.Prefix{front6}, fastAdverts: true, instances: []instance{{0, 2, 1}}},
	{name: "two groups", subnets: []netip.Prefix{front}, separate: true, instances: []instance{{0, 1, 0}, {0, 19, 1}}},
	{name: "register", subnets: []netip.Prefix{front}, register: true, instances: []instance{{0, 1, 0}}},
}

var layouts = append(slices.Clip(basicLayouts),
	variant("one LAN", "at 30ms", func(l *layout) { l.fixed = 30 * time.Millisecond }),
	variant("no forwarding", "at 100ms", func(l *layout) { l.fixed, l.fastAdverts = 100*time.Millisecond, true }),
	variant("no forwarding", "at 1s", func(l *layout) { l.fixed = time.Second }),
	variant("one LAN", "at auto", func(l *layout) { l.auto = true }),
	variant("two LANs", "with heartbeats on the first", func(l *layout) { l.talkOnFirst = true }),
	variant("one LAN", "with a second pair", func(l *layout) { l.neighbours = true }),
	variant("no forwarding", "with port security", func(l *layout) { l.securesARP = true }),
	variant("one LAN", "with strict port security", func(l *layout) { l.securesARP, l.securesTypes = true, true }),
)

// variant returns a basic layout that differs in one dimension.
func variant(basic, suffix string, change func(*layout)) *layout {
	l := *basicLayouts[slices.IndexFunc(basicLayouts, func(l *layout) bool { return l.name == basic })]
	l.name, l.sampled = basic+" "+suffix, true
	change(&l)
	return &l
}

const (
	// Hosts are numbered within their subnet. The nodes are 1 to 5.
	gatewayHost, strangerHost, firstVirtual, neighboursVirtual = 254, 253, 100, 200
	// maxNodes counts the third node, which only visits, and the second pair.
	maxNodes, maxLinks = 5, 2
	firstNeighbour     = 3
	// checked is the interface whose loss is a failed check.
	checked = "backend"
)

var linkNames = [maxLinks]string{daemontest.Link, "simlan1"}

func linkOf(name string) int { return slices.Index(linkNames[:], name) }

func (l *layout) daemonsLink() int {
	if l.talkOnFirst {
		return 0
	}
	return len(l.subnets) - 1
}

func (l *layout) firstTimeout() time.Duration { return cmp.Or(l.fixed, Timeout) }

func (l *layout) addr(link, host int) netip.Addr {
	b := l.subnets[link].Addr().AsSlice()
	b[len(b)-1] = byte(host)
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

func (l *layout) prefix(link, host int) string {
	return netip.PrefixFrom(l.addr(link, host), l.subnets[link].Bits()).String()
}

func macOf(link, host int) net.HardwareAddr {
	return net.HardwareAddr{2, 0, 0, 0, byte(link + 1), byte(host)}
}

// virtual returns the host numbers of an instance's addresses.
func (l *layout) virtual(instance int) (hosts []int) {
	for i := range l.instances[instance].addresses {
		hosts = append(hosts, firstVirtual+30*instance+i)
	}
	return hosts
}

// priority is that of a node in an instance. A reload may have raised it above its peer's.
func (in instance) priority(node int, raised bool) uint8 {
	switch {
	case node == 2:
		return 50
	case raised:
		return uint8(200 + node)
	case node == in.preferred:
		return 150
	}
	return 100
}

// file returns the configuration of a node.
func (l *layout) file(node int, raised bool) string {
	var text strings.Builder
	text.WriteString("raft {\n")
	if !l.auto {
		fmt.Fprintf(&text, " heartbeat_timeout %v\n", l.firstTimeout())
	}
	if l.separate {
		text.WriteString(" ownership separate\n")
	}
	text.WriteString("}\n")
	if l.synced {
		text.WriteString("vrrp_sync_group ALL {\n group {\n  V0\n  V1\n }\n}\n")
	}
	for i, in := range l.instances {
		fmt.Fprintf(&text, "vrrp_instance V%d {\n interface %s\n virtual_router_id %d\n priority %d\n", i, linkNames[in.link], i+1, in.priority(node, raised))
		if l.fastAdverts { // a move back waits as long as by default
			fmt.Fprintf(&text, " version 3\n advert_int %.2f\n preempt_delay 3\n", l.advertEvery().Seconds())
		}
		if i == 0 {
			fmt.Fprintf(&text, " track_interface {\n  %s\n }\n", checked)
		}
		text.WriteString(" virtual_ipaddress {\n")
		for _, host := range l.virtual(i) {
			fmt.Fprintf(&text, "  %s\n", l.prefix(in.link, host))
		}
		text.WriteString(" }\n}\n")
	}
	return text.String()
}
