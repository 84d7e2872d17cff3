package guard

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

func (l *fenceLab) fenced(opts Options) *Guard {
	g := open(l.t, l.node, opts)
	must(l.t, g.Fence(map[netip.Addr]int{vip4: l.link, vip6: l.link}))
	return g
}

func servicesOn(port uint16) []netip.AddrPort {
	return []netip.AddrPort{netip.AddrPortFrom(vip4, port), netip.AddrPortFrom(vip6, port)}
}

func TestFenceAdmitsOnlyTheRealServersPorts(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		l := newFenceLab(t)
		l.forward(0)
		g := l.fenced(opts)
		l.sh(l.node, fmt.Sprintf("ip r add local %v dev lo; ip r add local %v dev lo; echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind", vip4, vip6))
		l.serve(l.node, "node", vip4.String(), vip6.String())
		must(t, g.Admit(servicesOn(0)))
		l.expect("all ports", l.client, "node")
		must(t, g.Admit(servicesOn(8)))
		l.expect("another port", l.client, "()")
		eventually(t, "counted drops", func() bool { n, err := g.backend.fenceDrops(); return err == nil && n >= 2 })
		must(t, g.Admit(servicesOn(7)))
		l.expect("its port", l.client, "node")
		l.padding = 3000
		l.expect("fragments", l.client, "node")
		run(t, l.node, "nft", "-c", "-f", saveRuleset(t, l.node, ""))
		must(t, g.Arm(1, vips))
		l.expect("armed without a lease", l.client, "()")
	})
}

func TestRealServerClaimsNothing(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		g := open(t, w.node, opts)
		must(t, addVIPs(w.node), g.Fence(map[netip.Addr]int{vip4: w.ifindex, vip6: w.ifindex}), g.Admit(servicesOn(0)))
		run(t, w.node, "sh", "-ec", "echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce")
		began, p := boottime.Now(), newProber(t, w, 5*time.Millisecond)
		eventually(t, "answers to pings", func() bool { return p.answersSince(began)[probePing] > 10 })
		if n := p.answersSince(began); n[probeARP]+n[probeNS] > 0 {
			t.Errorf("answers by kind: %v", n)
		}
	})
}

func TestRealServerOnTheLoopbackServesAgainAfterACrash(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		l := newFenceLab(t)
		l.sh(l.node, fmt.Sprintf("echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce; ip a add %v dev lo; ip a add %v dev lo", vip4, vip6))
		l.serve(l.node, "node", vip4.String(), vip6.String())
		l.expect("unguarded", l.client, "node")
		g, err := tryOpen(l.node, opts)
		must(t, err)
		must(t, g.Arm(1, vips))
		crash(t, g)
		g = open(t, l.node, opts)
		must(t, g.Check())
		l.expect("no real server", l.client, "()")
		must(t, g.Admit(servicesOn(7)), g.Check())
		l.expect("real server", l.client, "node")
	})
}

func TestFencePassesAMacvlanContainer(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		l, guest := newFenceLab(t), newNS(t)
		l.forward(0)
		l.fenced(opts)
		l.sh(l.owner, fmt.Sprintf("ip a del %v/16 dev eth0; ip a del %v/64 dev eth0", vip4, vip6))
		l.sh(l.node, fmt.Sprintf("ip link add link eth0 name guest netns /proc/$PPID/fd/%d type macvlan mode bridge", guest.file.Fd()))
		l.sh(guest, fmt.Sprintf("ip link set guest up; ip a add %v/16 dev guest; ip a add %v/64 dev guest nodad", vip4, vip6))
		l.serve(guest, "guest", vip4.String(), vip6.String())
		l.expect("from the LAN", l.owner, "guest")
	})
}

func TestFencePassesWhatItOnlyForwards(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		l := newFenceLab(t)
		l.fenced(opts)
		// Conntrack reassembles a datagram, and the kernel fragments it again.
		run(t, l.node, "nft", "table inet t { chain c { type filter hook forward priority 0; ct state invalid drop; }; }")
		l.padding = 3000
		l.expect("fragments", l.client, "owner")
		// A write beyond the first fragment merges them, so that the kernel makes new ones. Older kernels refuse the offset.
		l.sh(l.node, "nft add rule inet t c udp sport 7 @th,16000,16 set 0x2020 || true")
		l.expect("new fragments", l.client, "owner")

		l.sh(l.container, fmt.Sprintf("ip a add %v dev lo; ip a add %v dev lo", vip4, vip6))
		l.sh(l.node, fmt.Sprintf("ip r add %v via 10.2.0.2; ip r add %v via fd02::2", vip4, vip6))
		l.serve(l.container, "behind", vip4.String(), vip6.String())
		l.expect("a machine on another link", l.client, "behind")
	})
}

func TestOnlyLastingDropsAreReported(t *testing.T) {
	for want, counts := range map[string][]uint64{ // one every 3 s
		"-------":   {0, 40, 41, 41, 41, 41, 41},
		"--++++++-": {1, 2, 3, 4, 4, 4, 4, 4, 4},
		"--------":  {1, 1, 1, 1, 1, 1, 2, 2},
		"---":       {9, 0, 0},
	} {
		var s dropSeries
		got := ""
		for i, count := range counts {
			s = s.next(time.Hour+time.Duration(i)*3*time.Second, count)
			got += map[bool]string{true: "+", false: "-"}[s.lasting]
		}
		if got != want {
			t.Errorf("%v: %s, want %s", counts, got, want)
		}
	}
}
