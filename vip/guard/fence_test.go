package guard

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A fenceLab is a node that routes between a client and the owner on one link, and has a container.
type fenceLab struct {
	t                              *testing.T
	node, client, owner, container *netNS
	link                           int

	mu       sync.Mutex
	received map[string]string // question -> server
	asked    int
	padding  int // blanks after each question; the answer has as many
}

func newFenceLab(t *testing.T) *fenceLab {
	l := &fenceLab{t: t, node: newNS(t), client: newNS(t), owner: newNS(t), container: newNS(t), received: map[string]string{}}
	lan := newNS(t)
	path := func(ns *netNS) string { return fmt.Sprintf("/proc/$PPID/fd/%d", ns.file.Fd()) }
	for _, ns := range []*netNS{l.node, l.client, l.owner, l.container} {
		l.sh(ns, "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; cd /proc/sys/net/ipv4/conf; for i in all default; do echo 0 >$i/rp_filter; echo 0 >$i/send_redirects; done")
	}
	l.sh(lan, "ip link add br0 up type bridge mcast_snooping 0")
	for i, ns := range []*netNS{l.node, l.client, l.owner} {
		l.sh(lan, fmt.Sprintf("ip link add p%d up master br0 type veth peer name eth0 netns %s", i, path(ns)))
	}
	l.sh(l.node, "ip link add pod up type veth peer name eth0 netns "+path(l.container)+"; ip link set eth0 up; echo 0 >/proc/sys/net/ipv6/conf/all/accept_redirects")
	for ns, subnet := range map[*netNS]int{l.owner: 0, l.client: 1, l.container: 2} {
		l.sh(l.node, fmt.Sprintf("ip a add 10.%d.0.1/16 dev %s; ip a add fd0%[1]d::1/64 dev %[2]s", subnet, []string{"eth0", "eth0", "pod"}[subnet]))
		l.sh(ns, fmt.Sprintf("echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_redirects; ip link set eth0 up; ip a add 10.%d.0.2/16 dev eth0; ip a add fd0%[1]d::2/64 dev eth0;"+
			"ip r add default via 10.%[1]d.0.1; ip r add default via fd0%[1]d::1", subnet))
	}
	l.sh(l.owner, fmt.Sprintf("ip a add %v/16 dev eth0; ip a add %v/64 dev eth0 preferred_lft 0", vip4, vip6))
	l.forward(1)
	awaitLinks(t, lan, l.node, l.owner, l.client, l.container)
	in(t, l.node, func() error {
		link, err := net.InterfaceByName("eth0")
		if err == nil {
			l.link = link.Index
		}
		return err
	})
	l.serve(l.container, "container", "10.2.0.2", "fd02::2")
	l.serve(l.owner, "backend", "10.0.0.2", "fd00::2")
	l.serve(l.owner, "owner", vip4.String(), vip6.String())
	return l
}

func (l *fenceLab) sh(ns *netNS, script string) { l.t.Helper(); run(l.t, ns, "sh", "-ec", script) }

func (l *fenceLab) forward(on int) {
	l.sh(l.node, fmt.Sprintf("for i in 4 6; do echo %d >/proc/sys/net/ipv$i/conf/all/forwarding; done", on))
}

func (l *fenceLab) serve(ns *netNS, name string, addrs ...string) {
	for _, a := range addrs {
		var c net.PacketConn
		eventually(l.t, "a socket on "+a, func() bool {
			return ns.do(func() (err error) { c, err = net.ListenPacket("udp", net.JoinHostPort(a, "7")); return err }) == nil
		})
		var running sync.WaitGroup
		running.Go(func() {
			b := make([]byte, 4096)
			for n, from, err := c.ReadFrom(b); err == nil; n, from, err = c.ReadFrom(b) {
				l.mu.Lock()
				l.received[string(b[:n])] = name
				l.mu.Unlock()
				c.WriteTo([]byte(name+strings.TrimLeft(string(b[:n]), "0123456789")), from) // the guard may refuse it
			}
		})
		l.t.Cleanup(func() { c.Close(); running.Wait() })
	}
}

// translate sends the addresses' packets to the second host of a subnet. It needs no conntrack, which the
// kernels under test may lack.
func (l *fenceLab) translate(subnet int) {
	rules := ""
	for family, pair := range map[string][2]string{"ip": {vip4.String(), fmt.Sprintf("10.%d.0.2", subnet)}, "ip6": {vip6.String(), fmt.Sprintf("fd0%d::2", subnet)}} {
		rules += fmt.Sprintf("table %s t {}; flush table %[1]s t; table %[1]s t { chain pre { type filter hook prerouting priority 0; udp dport 7 %[1]s daddr %[2]s %[1]s daddr set %[3]s; };"+
			"chain post { type filter hook postrouting priority 0; udp sport 7 %[1]s saddr %[3]s %[1]s saddr set %[2]s; }; };", family, pair[0], pair[1])
	}
	run(l.t, l.node, "nft", rules)
}

// ask returns the name of the server that answers a datagram, or "(name)" if one only receives it.
func (l *fenceLab) ask(from *netNS, to netip.Addr) string {
	var c net.Conn
	in(l.t, from, func() (err error) { c, err = net.Dial("udp", netip.AddrPortFrom(to, 7).String()); return err })
	defer c.Close()
	l.asked++
	question, b := fmt.Sprint(l.asked)+strings.Repeat(" ", l.padding), make([]byte, 16)
	c.Write([]byte(question)) // a refusal shows as silence
	c.SetReadDeadline(time.Now().Add(30 * time.Millisecond))
	if n, err := c.Read(b); err == nil {
		return strings.TrimSpace(string(b[:n]))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return "(" + l.received[question] + ")"
}

// expect retries while a question has got less far than it should, as on a busy machine.
func (l *fenceLab) expect(what string, from *netNS, want string) {
	l.t.Helper()
	for _, to := range []netip.Addr{vip4, vip6} {
		got := l.ask(from, to)
		for began := time.Now(); got != want && (got == "()" || got == "("+want+")") && time.Since(began) < 15*time.Second; {
			got = l.ask(from, to)
		}
		if got != want {
			l.t.Errorf("%s, %v: %s, want %s", what, to, got, want)
		}
	}
}

func TestFenceSilencesNATAndLocalRoutesButNotTransit(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		l := newFenceLab(t)
		g, err := tryOpen(l.node, opts)
		vips := []netip.Addr{vip4, vip6}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(err)
		unanswered := func(server string) string {
			return map[bool]string{true: "(" + server + ")", false: "()"}[opts.Kind == NFT]
		}
		l.translate(0)
		l.expect("NAT to the link, unguarded", l.client, "backend")
		must(g.Fence(map[netip.Addr]int{vip4: l.link, vip6: l.link}))
		l.expect("NAT to the link", l.client, unanswered("backend"))

		l.translate(2)
		g.SetDeadline(1, boottime.Now()+time.Hour)
		must(g.Arm(1, vips))
		l.expect("NAT under a lease", l.client, "container")
		must(g.Disarm(1, vips))
		l.expect("NAT after the release", l.client, unanswered("container"))

		crash(t, g)
		l.expect("NAT after a crash", l.client, unanswered("container"))
		g = open(t, l.node, opts)
		l.expect("NAT after a restart", l.client, unanswered("container"))
		must(g.Fence(map[netip.Addr]int{vip4: l.link, vip6: l.link}))

		run(t, l.node, "nft", "delete table ip t; delete table ip6 t")
		l.expect("one-armed router", l.client, "owner")
		l.expect("from a container", l.container, "owner")
		l.expect("from the node", l.node, "owner")

		l.forward(0)
		must(g.Check())
		l.expect("from a node that does not forward", l.node, "owner")
		l.sh(l.node, fmt.Sprintf("ip r add local %v dev lo; ip r add local %v dev lo; echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind", vip4, vip6))
		l.serve(l.node, "node", vip4.String(), vip6.String())
		l.expect("local route", l.client, "()")
		must(g.Fence(nil))
		l.expect("local route, unguarded", l.client, "node")
	})
}

// The addresses are on the link here only to make the kernel want to answer every kind of probe.
func TestFenceClaimsNothingAndGoesWithTheGuard(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		g := open(t, w.node, opts)
		if err := addVIPs(w.node); err != nil {
			t.Fatal(err)
		}
		p := newProber(t, w, 5*time.Millisecond)
		p.waitAnswered(t)
		run(t, w.node, "sh", "-ec", "for i in 4 6; do echo 1 >/proc/sys/net/ipv$i/conf/all/forwarding; done")
		if err := g.Fence(map[netip.Addr]int{vip4: w.ifindex, vip6: w.ifindex}); err != nil {
			t.Fatal(err)
		}
		p.checkSilent(t, boottime.Now())
		if err := g.Close(); err != nil {
			t.Fatal(err)
		}
		p.waitAnswered(t)
	})
}
