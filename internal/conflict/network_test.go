package conflict

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

var (
	claimedVIPs = []netip.Addr{netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("192.0.2.20")}
	ownPrefix   = netip.MustParsePrefix("192.0.2.11/24")
	askingLinks = []vip.Link{
		{Index: 3, Name: "vrrp.51", Addresses: []vip.KernelAddress{{Prefix: netip.PrefixFrom(claimedVIPs[0], 24), Protocol: vip.AddrProtocol}}},
		{Index: 2, Name: "eth0", Addresses: []vip.KernelAddress{{Prefix: ownPrefix, Subnet: ownPrefix.Masked()}}},
	}
)

// A responder is a machine on the LAN. A router answers probes for every address, and a duplicate for the virtual ones.
type responder struct{ allProbes, duplicate bool }

func (r responder) answers(ip netip.Addr) bool {
	return r.allProbes || r.duplicate && slices.Contains(claimedVIPs, ip)
}

// A respondingLAN is a Host whose machines answer in their order. The last byte of a MAC address is the machine's index.
type respondingLAN struct {
	t        *testing.T
	machines []responder
	deaf     atomic.Bool
	frames   atomic.Int64
}

func responderMAC(i int) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, byte(i)} }

func (l *respondingLAN) ProbeConflict(ctx context.Context, _ string, ip netip.Addr) (net.HardwareAddr, bool, error) {
	l.frames.Add(1)
	first := slices.IndexFunc(l.machines, func(r responder) bool { return r.answers(ip) })
	if first < 0 || l.deaf.Load() {
		return nil, false, wait.Sleep(ctx, 600*time.Millisecond)
	}
	return responderMAC(first), true, wait.Sleep(ctx, time.Millisecond)
}

func (l *respondingLAN) AskMachine(ctx context.Context, _ vip.Link, mac net.HardwareAddr, source, ip netip.Addr) (bool, error) {
	if source.IsValid() {
		l.t.Errorf("a router's reply to a request from %v would replace the neighbour %v in this node's cache", source, ip)
	}
	if !l.machines[mac[5]].answers(ip) || l.deaf.Load() {
		return false, wait.Sleep(ctx, machineAnswersWithin)
	}
	return true, wait.Sleep(ctx, time.Millisecond)
}

func (*respondingLAN) NewConflictListener(*slog.Logger, func(vip.Conflict)) Listener {
	return nil
}

type idleKeeper struct{}

func (idleKeeper) Serves(int, netip.Addr) bool { return true }
func (idleKeeper) Defend(int, netip.Addr)      {}

// claimAll runs a detector, and lets each machine claim both addresses on a link.
func (l *respondingLAN) claimAll(link vip.Link) *Detector {
	c := NewDetector(Config{
		Log: slog.New(slog.DiscardHandler), Keeper: idleKeeper{}, Host: l,
		Member:    func(string) string { return "" },
		Took:      func() time.Duration { return boottime.Now() - time.Minute },
		IsVirtual: func(ip netip.Addr) bool { return slices.Contains(claimedVIPs, ip) },
		Hybrid:    func(netip.Addr) bool { return false },
	})
	c.links = func(bool) []vip.Link { return askingLinks }
	c.port = func(int, []byte) string { return "" }
	go c.excuseNetwork(l.t.Context())
	go c.probeClaimants(l.t.Context())
	for i := range l.machines {
		for _, ip := range claimedVIPs {
			c.judge(vip.Conflict{Addr: ip, MAC: responderMAC(i), Link: link.Index}, link.Name)
		}
	}
	return c
}

// accused returns the indexes of the machines with a conflict.
func accused(t *testing.T, c *Detector) (indexes []int) {
	conflicts, _ := c.Recent()
	for _, conflict := range conflicts {
		mac, err := net.ParseMAC(conflict.MAC)
		if err != nil {
			t.Fatal(err)
		}
		indexes = append(indexes, int(mac[5]))
	}
	slices.Sort(indexes)
	return slices.Compact(indexes)
}

func TestOnlyMachinesThatAnswerForEveryAddressAreExcused(t *testing.T) {
	router, duplicate := responder{allProbes: true}, responder{duplicate: true}
	for _, tt := range []struct {
		name     string
		machines []responder
		want     []int
	}{
		{"one router", []responder{router}, nil},
		{"two routers", []responder{router, router}, nil},
		{"six routers", slices.Repeat([]responder{router}, 6), nil},
		{"a duplicate", []responder{duplicate}, []int{0}},
		{"a duplicate before the routers", []responder{duplicate, router, router}, []int{0}},
		{"a duplicate after the routers", []responder{router, router, duplicate}, []int{2}},
		{"a machine that answers no probe, as with the proxy ARP of Linux", []responder{router, {}}, []int{1}},
	} {
		for _, link := range askingLinks {
			t.Run(tt.name+" on "+link.Name, func(t *testing.T) {
				testutil.Synctest(t, func(t *testing.T) {
					c := (&respondingLAN{t: t, machines: tt.machines}).claimAll(link)
					for _, pause := range []time.Duration{3 * time.Second, 5 * time.Minute} {
						time.Sleep(pause)
						if got := accused(t, c); !slices.Equal(got, tt.want) {
							t.Errorf("after %v, the machines %v have conflicts, want %v", pause, got, tt.want)
						}
					}
				})
			})
		}
	}
}

func TestRouterThatMissedItsTestIsTestedAgain(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		lan := &respondingLAN{t: t, machines: []responder{{allProbes: true}}}
		lan.deaf.Store(true)
		c := lan.claimAll(askingLinks[1])
		time.Sleep(2 * time.Second)
		lan.deaf.Store(false)
		time.Sleep(3 * probeEvery)
		if got := accused(t, c); len(got) > 0 {
			t.Errorf("the machines %v have conflicts, want none", got)
		}
	})
}

func TestLastingDuplicateCausesFewBroadcasts(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		lan := &respondingLAN{t: t, machines: []responder{{duplicate: true}}}
		c := lan.claimAll(askingLinks[1])
		time.Sleep(time.Hour)
		if got, probes := accused(t, c), lan.frames.Load(); len(got) != 1 || probes > 20 {
			t.Errorf("after an hour, %d machines have conflicts and %d probes were broadcast; want 1 and at most 20", len(got), probes)
		}
	})
}

// fasterSecond lets the second machine win the race for the virtual addresses, and the first for all others.
type fasterSecond struct{ *respondingLAN }

func (l fasterSecond) ProbeConflict(ctx context.Context, link string, ip netip.Addr) (net.HardwareAddr, bool, error) {
	if slices.Contains(claimedVIPs, ip) {
		return responderMAC(1), true, nil
	}
	return l.respondingLAN.ProbeConflict(ctx, link, ip)
}

func TestAddressBehindTwoRoutersIsFree(t *testing.T) {
	for second, free := range map[responder]bool{{allProbes: true}: true, {duplicate: true}: false} {
		testutil.Synctest(t, func(t *testing.T) {
			lan := fasterSecond{&respondingLAN{t: t, machines: []responder{{allProbes: true}, second}}}
			_, used, err := InUse(t.Context(), lan, askingLinks, "eth0", claimedVIPs[1])
			if err != nil || used == free {
				t.Errorf("InUse beside a router and %+v: %v, %v; want a free address: %v", second, used, err, free)
			}
		})
	}
}

func TestLateReplyToAnAnnouncementAnswersNoProbe(t *testing.T) {
	ip, node, everyone := claimedVIPs[0], responderMAC(9), net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	for _, tt := range []struct {
		name   string
		to     net.HardwareAddr
		target netip.Addr
		want   bool
	}{
		{"a reply to an announcement", node, ip, true},
		{"a reply to a probe", node, netip.IPv4Unspecified(), false},
		{"a reply to a request", node, ownPrefix.Addr(), false},
		{"a defence against a probe", everyone, ip, false},
	} {
		frame, err := neighbor.ARPRequest(responderMAC(0), ip, tt.to, tt.target)
		if err != nil {
			t.Fatal(err)
		}
		copy(frame, tt.to)
		if got := repliesToAnnouncement(frame, ip); got != tt.want {
			t.Errorf("repliesToAnnouncement(%s) = %v, want %v", tt.name, got, tt.want)
		}
	}
}
