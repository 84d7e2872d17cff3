//go:build linux

package route

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/vip"
)

// inNamespace gives the test a namespace with a link v0 that has 10.0.0.1/24 and fd00::1/64.
func inNamespace(t *testing.T) (n *Netlink, ip func(string) string) {
	t.Helper()
	if os.Getenv("RAFTVIP_NETNS") != "1" {
		t.Skip("needs root and RAFTVIP_NETNS=1")
	}
	runtime.LockOSThread() // for good: the thread ends with the test
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ns, err := netns.New()
	must(err)
	t.Cleanup(func() { _ = ns.Close() })
	ip = func(line string) string {
		t.Helper()
		out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput()
		if err != nil {
			t.Fatalf("ip %s: %v: %s", line, err, out)
		}
		return string(out)
	}
	for _, line := range []string{
		"link set lo up", "link add v0 type veth peer name v1", "addr add 10.0.0.1/24 dev v0", "addr add fd00::1/64 dev v0 nodad",
		// A link-local address would get its route in the middle of a test.
		"link set v0 addrgenmode none", "link set v1 addrgenmode none", "link set v0 up", "link set v1 up",
	} {
		ip(line)
	}
	// The kernel adds these routes a little later.
	for limit := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		local := ip("-6 route show table local")
		if strings.Count(local, "ff00::/8") == 2 && strings.Contains(local, "fd00::1") && !strings.Contains(local+ip("route"), "linkdown") {
			break
		}
		if time.Now().After(limit) {
			t.Fatalf("the links have not come up:\n%s", local)
		}
	}
	host, err := vip.OpenHost()
	must(err)
	t.Cleanup(host.Close)
	n, err = Open(host)
	must(err)
	t.Cleanup(n.Close)
	return n, ip
}

// Everything that a line can say is taken by the kernel, found again, and removed: by who put it
// there, and by the mark alone.
func TestKernelAcceptsListsAndRemovesEveryKindOfItem(t *testing.T) {
	n, ip := inNamespace(t)
	ip("route add 10.9.0.0/24 via 10.0.0.9")
	ip("rule add from 10.9.0.0/24 table 9 priority 9")
	ip("addr add 10.9.9.9/32 dev v0")
	state := func() string {
		return ip("route show table all") + ip("-6 route show table all") + ip("rule") + ip("-6 rule") + ip("-br addr")
	}
	before := state()

	var items []Item
	static := vip.Address{Prefix: netip.MustParsePrefix("10.7.0.1/24"), Link: "v0"}
	pair := vip.Address{Prefix: netip.MustParsePrefix("10.8.0.1/32"), Link: "v0"}
	pair.Peer = netip.MustParsePrefix("10.8.0.2/32")
	items = append(items, Item{Address: &static}, Item{Address: &pair}, Item{Refused: netip.MustParseAddr("10.0.0.1")}, Item{Refused: netip.MustParseAddr("fd00::1")})
	for _, text := range []string{
		"10.1.0.0/24 via 10.0.0.254 src 10.0.0.1", "10.1.0.0/24 via 10.0.0.253 append", "default via 10.0.0.2 metric 5", "10.1.1.0/24 dev v0 add",
		"10.1.2.0/24 nexthop via 10.0.0.3 weight 2 nexthop via 10.0.0.4 dev v0 onlink", "10.1.3.0/24 via 10.55.0.1 dev v0 onlink table 1000",
		"blackhole 10.1.4.0/24", "throw 10.1.5.0/24 table 7", "unreachable 10.1.6.0/24", "prohibit 10.1.7.0/24 metric 3", "local 10.1.8.1 dev v0",
		"10.1.9.0/24 via inet6 fd00::2 dev v0", "10.1.10.0/24 dev v0 tos 4 scope link realms 4/5 mtu lock 1400 advmss 1000 rtt 100ms rttvar 50ms rto_min lock 1s window 5 " +
			"cwnd 6 ssthresh 7 reordering 4 hoplimit 8 initcwnd 9 initrwnd 10 quickack 1 fastopen_no_cookie 1 features ecn congctl reno",
		"fd01::/64 via fd00::2", "default via fd00::2 table 100", "blackhole fd02::/64", "fd03::/64 from fd04::/64 via fd00::2 metric 7", "fd05::/64 dev v0 expires 100 pref high",
		"fd06::/64 nexthop via fd00::2 dev v0 nexthop via fd00::3 dev v0",
	} {
		r, _, err := iproute.ParseRoute(strings.Fields(text), nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		items = append(items, Item{Route: &r})
	}
	for i, text := range []string{
		"from 10.0.0.0/8 to 10.2.0.0/16 table main iif v0 oif v1 tos 0x10 fwmark 24/12", "not from 10.3.0.0/16 lookup 100", "from 10.4.0.0/16 blackhole", "goto 30000",
		"to 10.6.0.0/16 table 100 realms 3/4", "fwmark 0 table 1000 suppress_prefixlength 0 suppress_ifgroup 5", "uidrange 100-200 table 100",
		"ipproto udp sport 10-20 dport 20 table 100", "tunnel-id 5 table 100", "l3mdev", "inet6 table 100", "from fd00::/64 unreachable", "iif v0 prohibit", "iif v0 nop",
	} {
		r, _, err := iproute.ParseRule(strings.Fields(text), nil)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if r, err = r.WithPriority(uint32(100 + i)); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		items = append(items, Item{Rule: &r})
	}

	add := func() {
		t.Helper()
		for _, i := range items {
			if err := n.Add(i); err != nil {
				t.Errorf("add %s: %v", i, err)
			}
		}
		missing, err := n.Missing(items)
		if len(missing) != 2 || err != nil { // the addresses are not looked for
			t.Errorf("missing %v, %v of\n%s", missing, err, state())
		}
	}
	add()
	if err := n.Add(items[0]); !errors.Is(err, ErrExists) {
		t.Errorf("a second address: %v", err)
	}
	for i := len(items) - 1; i >= 0; i-- {
		if err := n.Remove(items[i]); err != nil {
			t.Errorf("remove %s: %v", items[i], err)
		}
		if missing, err := n.Missing(items[i : i+1]); len(missing) != 1 || err != nil {
			t.Errorf("%s is still there: %v", items[i], err)
		}
	}
	if err := n.Remove(items[3]); !errors.Is(err, ErrGone) {
		t.Errorf("a second removal: %v", err)
	}
	if after := state(); after != before {
		t.Errorf("after the removal:\n%s\nwant\n%s", after, before)
	}

	add()
	if !netlab.AddressProtocol.Present() { // nothing marks the two static addresses
		if err := errors.Join(n.Remove(items[0]), n.Remove(items[1])); err != nil {
			t.Fatal(err)
		}
		items = items[2:]
	}
	removed, err := n.RemoveLeftovers()
	if after := state(); err != nil || len(removed) < len(items) || after != before {
		t.Errorf("removed %q, %v; left:\n%s\nwant\n%s", removed, err, after, before)
	}
	if missing, err := n.Missing(items); len(missing) != len(items) || err != nil {
		t.Errorf("missing afterwards: %v, %v", missing, err)
	}
}
