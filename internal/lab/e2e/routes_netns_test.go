package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// routed is an instance with routes and rules.
func routed(vrrp string) Instance {
	return Instance{Name: "V", VRID: 51, Priority: 150, VIPs: []netip.Addr{vip4}, VRRP: vrrp, More: strings.Split(`no_accept
 virtual_ipaddress_excluded {
  10.99.0.101/24
  fd00:99::100/64
  fd99::100/64
  10.7.1.1 peer 10.7.2.0 label any
 }
 virtual_routes {
  src 10.99.0.100 to 10.1.0.0/24 via 10.99.0.254 dev eth0
  10.1.1.0/24 via 10.99.0.254 table 100 metric 5 tos 0x04 realms 4/5 mtu lock 1400 advmss 1000 hoplimit 100 initcwnd 20 features ecn quickack 1
  10.1.2.0/24 nexthop via 10.99.0.253 dev eth0 weight 1 nexthop via 10.99.0.254 dev eth0 onlink weight 2
  0.0.0.0/0 gw 10.99.0.1 table 100
  blackhole 10.1.3.0/24
  unreachable 10.1.4.0/24 metric 5
  10.1.5.0/24 dev eth0 no_track
  fd01::/64 via fd99::1 dev eth0 metric 7
 }
 virtual_rules {
  from 10.99.0.100 table 100
  not from 10.3.0.0/16 to 10.4.0.0/16 lookup 101 priority 40 fwmark 7/15 iif eth0
  to 10.4.0.0/16 blackhole priority 41
  table 1000 priority 42 suppress_prefixlength 0 uidrange 100-200 ipproto udp dport 20-30
  from fd01::/64 table 100 priority 43
 }`, "\n")}
}

const statics = `static_ipaddress {
 10.7.0.1/24 dev eth0
}
static_routes {
 10.70.0.0/24 via 10.7.0.9 dev eth0
}
static_rules {
 from 10.70.0.0/24 table 77 priority 500
}
`

// items are the routes and rules on a host that carry a mark, without it, and static addresses.
func items(t *testing.T, h *netlab.Host, mark string) string {
	t.Helper()
	out := exec1(t, h, "bash", "-c", "ip -4 -d route show table all; ip -6 -d route show table all; ip -d rule; ip -6 -d rule; ip -o address show | sed -En 's/ dynamic//; s/.*(inet 10[.]7[^\\\\]*).*/\\1/p' | sort")
	lines := strings.Split(regexp.MustCompile(`\n\s+nexthop`).ReplaceAllString(out, " nexthop"), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool {
		return !strings.Contains(line, "proto "+mark) && !strings.HasPrefix(line, "inet ")
	})
	return strings.ReplaceAll(strings.Join(lines, "\n"), "proto "+mark, "")
}

// waitItems waits until a host has so many of them, and returns them.
func waitItems(t *testing.T, h *netlab.Host, mark string, want func(string) bool) (got string) {
	t.Helper()
	netlab.MustWait(t, 20*time.Second, "routes and rules on "+h.Name(), func() error {
		if got = items(t, h, mark); !want(got) {
			return fmt.Errorf("there are\n%s", got)
		}
		return nil
	})
	return got
}

// notTaken tells of each address whether the client finds who has it, and nobody answers there.
func notTaken(t *testing.T, c *Cluster) (out []string) {
	t.Helper()
	for _, a := range []string{"10.99.0.101", "fd00:99::100"} {
		out = append(out, exec1(t, c.Lab.Client(0), "bash", "-c", fmt.Sprintf(
			"timeout 0.3 bash -c '</dev/tcp/%[1]v/9' 2>/dev/null; echo $?; ip neigh show %[1]v | grep -c lladdr", a)))
	}
	return out
}

// unanswered is a timeout, and one neighbour.
var unanswered = []string{"124\n1\n", "124\n1\n"}

const ours = "118"

func none(items string) bool { return items == "" }

// TestRoutesMatchKeepalived: the same file gives the same routes and rules. Others' removal is made
// good, and nothing is left by a daemon that stops, or by one that was killed.
func TestRoutesMatchKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 1, rivals: 1, unjudged: true})
	n, k := c.Nodes[0], rivals(t, c)[0]
	complete := func(s string) bool { return strings.Count(s, "\n") == 16 }
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", statics+routed("only").Conf()))
	startOnly(t, n)
	have := waitItems(t, n.Host, ours, complete)
	if got := notTaken(t, c); !slices.Equal(got, unanswered) {
		t.Errorf("no_accept: %q, want %q", got, unanswered)
	}

	for _, line := range []string{"route del 10.1.3.0/24", "rule del priority 41", "route del 10.1.5.0/24", "address del 10.7.0.1/24 dev eth0"} {
		exec1(t, n.Host, append([]string{"ip"}, strings.Fields(line)...)...)
	}
	left := regexp.MustCompile(`(?m)^.*10\.1\.5\.0/24.*\n`).ReplaceAllString(have, "") // it has no_track
	waitItems(t, n.Host, ours, func(s string) bool { return s == left })
	must(t, n.Kill())
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", onlyV(150).Conf()))
	startOnly(t, n)
	waitItems(t, n.Host, ours, none)
	var losses uint64
	waitRouter(t, n, "V", "master", func(v api.VirtualRouter) bool { losses = v.Losses; return v.Up })
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", statics+routed("only").Conf()))
	run(t, n, "reload")
	waitItems(t, n.Host, ours, func(s string) bool { return s == have })
	waitRouter(t, n, "V", "master all the time", func(v api.VirtualRouter) bool { return v.Up && v.Losses == losses })
	_, err := n.Stop()
	must(t, err)
	waitItems(t, n.Host, ours, none)

	k.proc = get[*netlab.Proc](t)(k.lab.StartKeepalived(k.host, statics+routed("").Conf()))
	if theirs := waitItems(t, k.host, "keepalived", complete); theirs != have {
		t.Errorf("raftvip:\n%s\nkeepalived:\n%s", have, theirs)
	}
	if got := notTaken(t, c); !slices.Equal(got, unanswered) {
		t.Errorf("keepalived's no_accept: %q, want %q", got, unanswered)
	}
	k.stop(t)
}

// TestRoutesFollowTheOwner: they are where the addresses are, and go when the owner is killed and
// cleaned up after.
func TestRoutesFollowTheOwner(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	configureAll(t, c, routed(""))
	must(t, c.Found(bounded(t, 60*time.Second)))
	o := owner(t, c, nil)
	other := c.Others(o)[0]
	have := waitItems(t, o.Host, ours, func(s string) bool { return strings.Count(s, "\n") == 13 })
	waitItems(t, other.Host, ours, none)
	run(t, o, "transfer", other.Name)
	waitItems(t, other.Host, ours, func(s string) bool { return s == have })
	must(t, waitFor(bounded(t, 20*time.Second), "hooks to be told", func() error {
		before, _, told := strings.Cut(other.Daemon().Output(), "Entering MASTER STATE")
		if !told {
			return errors.New("not yet")
		}
		if !strings.Contains(before, "added item=\"rule from fd01::/64") {
			t.Errorf("a hook would not find the routes and rules:\n%s", before)
		}
		return nil
	}))
	waitItems(t, o.Host, ours, none)
	must(t, other.Kill())
	if s := items(t, other.Host, ours); s != have {
		t.Errorf("this test does not see what is left of a killed daemon: %s", s)
	}
	if out := run(t, other, "cleanup"); !strings.Contains(out, "removed route to 10.1.0.0/24") || !strings.Contains(out, "removed rule from ") {
		t.Errorf("cleanup printed %q", out)
	}
	waitItems(t, other.Host, ours, none)
}

// TestStaticAddressThatBecomesVirtualHasOneOwner: one that becomes virtual later is on one node, whatever files say.
func TestStaticAddressThatBecomesVirtualHasOneOwner(t *testing.T) {
	c := newCluster(t, setup{nodes: 2, unjudged: true})
	for _, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", "static_ipaddress {\n    10.7.0.1/24 dev eth0\n}\n"+Instance{Name: "V", VRID: 51, Priority: 150, VIPs: []netip.Addr{vip4}}.Conf()))
	}
	must(t, c.Found(bounded(t, 60*time.Second)))
	o := owner(t, c, nil)
	for _, n := range c.Nodes {
		waitItems(t, n.Host, ours, func(s string) bool { return strings.Contains(s, "10.7.0.1/24") })
	}
	run(t, o, "vip", "add", "--force", "10.7.0.1/24@eth0")
	must(t, c.WaitHeldBy(bounded(t, 20*time.Second), o, netip.MustParseAddr("10.7.0.1")))
	if text := run(t, c.Others(o)[0], "status"); !strings.Contains(text, "static address 10.7.0.1/24 dev eth0: the address is a virtual address") {
		t.Errorf("status does not say why it is gone:\n%s", text)
	}
}
