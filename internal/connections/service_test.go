package connections

import (
	"net"
	"net/netip"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

var draining = config.Instance{DrainConnections: time.Minute}

func (w *world) expectNothingDrains() {
	w.t.Helper()
	for _, n := range w.nodes {
		expect(w, "guard of "+n.id, n.now().entry, guard.Draining{})
		expect(w, n.id+" is busy", n.now().retains || n.service.Progress("").Busy, false)
	}
}

func TestMoveWithoutDrainingListsSocketsOnce(t *testing.T) {
	inWorld(t, config.Instance{}, func(w *world) {
		time.Sleep(time.Hour)
		w.move(w.a, w.b)
		expect(w, "work in the gap", w.a.now(), machine{retains: true})
		time.Sleep(time.Hour)
		expect(w, "work after it", w.a.now(), machine{lists: 1, walks: 1})
		expect(w, "history", w.history(), nil)
	})
}

func TestHistoryCountsResetsApartFromTickles(t *testing.T) {
	for history, tc := range map[string]struct {
		nft, cut       bool
		reset, tickled uint64
	}{
		"connections: 0 finished, 3 reset":                                         {reset: 3},
		"connections: 0 finished, 0 reset, 3 tickled":                              {nft: true, tickled: 3},
		"connections: 0 finished, 0 reset, 3 closed without telling their clients": {nft: true, cut: true},
	} {
		inWorld(t, config.Instance{}, func(w *world) {
			w.a.do(func() { w.a.nft, w.a.cut = tc.nft, tc.cut })
			w.a.serve(3)
			w.move(w.a, w.b)
			expect(w, "the address stays for its resets", w.a.now().retains, !tc.nft)
			time.Sleep(time.Minute)
			expect(w, "history", w.history(), []string{history})
			expect(w, "previous owner", w.a.service.Status(), api.Connections{Reset: tc.reset})
			expect(w, "new owner", w.b.service.Status(), api.Connections{Tickled: tc.tickled})
			expect(w, "the guard lets resets out", w.a.now().atAbort.ResetUntil > 0, !tc.nft)
			expect(w, "the guard lets data in", w.a.now().atAbort.FinishUntil > 0, false)
			w.expectNothingDrains()
		})
	}
}

func TestOnlyResetsThatTheSettingAvoidsCountAsUndrained(t *testing.T) {
	for name, tc := range map[string]struct {
		instance   config.Instance
		nft, fault bool
		want       uint64
	}{
		"draining is off":        {want: 3},
		"the time is over":       {instance: draining},
		"the owner has a fault":  {fault: true},
		"the guard cannot drain": {nft: true},
		"VRRP cannot drain":      {instance: config.Instance{VRRP: new(config.VRRP)}},
	} {
		inWorld(t, tc.instance, func(w *world) {
			w.a.do(func() { w.a.nft = tc.nft })
			w.a.serve(3)
			done := w.a.service.Depart(testGroup, "b", tc.fault)
			w.a.own(false)
			done(true)
			w.b.own(true)
			expect(w, name+": resetting", w.a.service.Progress("").Resetting, tc.want > 0)
			time.Sleep(time.Hour)
			expect(w, name+": undrained", w.a.service.Progress("").Undrained, tc.want)
		})
	}
}

func TestWalksOfALargeConntrackTableTakeUnderOnePercent(t *testing.T) {
	inWorld(t, config.Instance{TickleConnections: true}, func(w *world) {
		const walk, window = 40 * time.Millisecond, 10 * time.Minute
		w.a.do(func() { w.a.walkTakes = walk })
		time.Sleep(window)
		if m := w.a.now(); m.walks == 0 || time.Duration(m.walks)*walk > window/100 || m.lists < int(window/sharePeriod) {
			t.Errorf("%d walks of conntrack and %d lists of sockets", m.walks, m.lists)
		}
	})
}

func TestDrainEndsBeforeTheKernelsDeadline(t *testing.T) {
	inWorld(t, draining, func(w *world) {
		w.a.serve(5)
		w.move(w.a, w.b)
		time.Sleep(time.Second)
		w.a.serve(2)
		time.Sleep(58 * time.Second)
		expect(w, "deadline", w.a.now().entry.FinishUntil, time.Hour+time.Minute)
		expect(w, "draining", w.a.service.Status().Draining, 2)
		time.Sleep(900 * time.Millisecond)
		expect(w, "status", w.a.service.Status(), api.Connections{Finished: 3, Reset: 2})
		expect(w, "tickles", w.b.now().tickles, 2)
		expect(w, "history", w.history(), []string{"draining began with 5 open", "connections: 3 finished, 2 reset"})
		w.expectNothingDrains()
	})
}

func TestConnectionsLeftAfterEachKindOfMove(t *testing.T) {
	for name, tc := range map[string]struct {
		act  func(*world)
		left int // connections on a, 20 s later
	}{
		"failed hand-over":    {func(w *world) { w.a.service.Depart(testGroup, "b", false)(false) }, 3},
		"move back at once":   {func(w *world) { w.move(w.a, w.b); w.move(w.b, w.a) }, 3},
		"real server":         {func(w *world) { w.a.do(func() { w.a.loopback = true }); w.move(w.a, w.b) }, 3},
		"fault":               {func(w *world) { defer w.a.service.Depart(testGroup, "b", true)(true); w.a.own(false) }, 0},
		"unanswered offer":    {func(w *world) { w.b.do(func() { w.b.cut = true }); w.move(w.a, w.b) }, 0},
		"successor is cut":    {func(w *world) { w.move(w.a, w.b); w.b.do(func() { w.b.cut = true }) }, 0},
		"successor loses":     {func(w *world) { w.move(w.a, w.b); w.b.own(false) }, 0},
		"operator's duration": {func(w *world) { w.a.service.Override("", new(time.Duration)); w.move(w.a, w.b) }, 0},
		"fourth node":         {func(w *world) { w.move(w.a, w.b); w.move(w.b, w.c); w.move(w.c, w.d) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, draining, func(w *world) {
				w.a.serve(3)
				tc.act(w)
				time.Sleep(20 * time.Second)
				expect(w, "connections", len(w.a.now().conns), tc.left)
				w.expectNothingDrains()
			})
		})
	}
}

func TestSecondEventDuringADrain(t *testing.T) {
	stopping := Outlook{Stopping: 1, OtherServes: true}
	cutOff := func(w *world) { w.b.do(func() { w.b.cut = true }) }
	for name, tc := range map[string]struct {
		outlook Outlook
		act     func(*world)
		left    int // connections on a, 1.5 s later
	}{
		"this node fails":                    {outlook: Outlook{Failure: "the check failed", OtherServes: true}},
		"a stop waits":                       {outlook: stopping, left: 3},
		"the successor fails":                {left: 3},
		"the successor fails during a stop":  {outlook: Outlook{Stopping: 1}},
		"only its receipt says so":           {outlook: stopping, act: func(w *world) { w.b.do(func() { w.b.outlook.Down = 1 }) }},
		"the successor dies during a stop":   {outlook: stopping, act: cutOff},
		"the address returns during a stop":  {outlook: stopping, act: func(w *world) { w.a.own(true) }},
		"the daemon stops beside a failure":  {act: func(w *world) { w.a.stop() }},
		"the daemon stops beside a dead one": {outlook: Outlook{OtherServes: true}, act: func(w *world) { cutOff(w); w.a.stop() }},
		"only new local programs are left": {outlook: stopping, act: func(w *world) {
			w.a.serve(1)
			w.a.do(func() { w.a.conns[0].Remote = w.a.conns[0].Local })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, draining, func(w *world) {
				w.a.serve(3)
				w.move(w.a, w.b)
				time.Sleep(time.Second)
				due := time.Now().Add(1500 * time.Millisecond)
				w.a.do(func() { w.a.outlook = tc.outlook })
				if tc.act != nil {
					tc.act(w)
				}
				expect(w, "a stop has taken too long", time.Now().After(due), false)
				time.Sleep(time.Until(due))
				expect(w, "connections", len(w.a.now().conns), tc.left)
				expect(w, "draining", w.a.service.Progress("").Busy, tc.left > 0)
			})
		})
	}
}

func TestLocalConnectionOfTheLastMomentIsEnded(t *testing.T) {
	inWorld(t, draining, func(w *world) {
		w.move(w.a, w.b)
		for w.a.now().retains {
			time.Sleep(time.Millisecond)
		}
		w.a.serve(1)
		w.a.do(func() { w.a.conns[0].Remote = w.a.conns[0].Local })
		time.Sleep(time.Second)
		expect(w, "connections", len(w.a.now().conns), 0)
	})
}

func TestMiddleNodeRelaysWithoutConnections(t *testing.T) {
	inWorld(t, draining, func(w *world) {
		w.a.serve(3)
		w.move(w.a, w.b)
		w.move(w.b, w.c)
		time.Sleep(30 * time.Second)
		expect(w, "draining", w.a.service.Status().Draining, 3)
		expect(w, "the middle node is busy", w.b.service.Progress("").Busy, true)
		w.a.serve(0)
		time.Sleep(time.Second)
		w.expectNothingDrains()
	})
}

func TestDrainOverrideAppliesToOneMove(t *testing.T) {
	inWorld(t, config.Instance{}, func(w *world) {
		for _, want := range []bool{true, false} {
			if want {
				w.a.service.Override(testGroup, new(time.Hour))
			}
			w.move(w.a, w.b)
			expect(w, "drains", w.a.now().entry.FinishUntil > 0, want)
			w.move(w.b, w.a)
		}
		w.a.service.Override(testGroup, new(time.Hour))
		time.Sleep(overrideFor)
		w.move(w.a, w.b)
		expect(w, "drains long after the request", w.a.now().entry.FinishUntil > 0, false)
	})
}

func TestDrainAtShutdownIsBounded(t *testing.T) {
	for elected, want := range map[bool]time.Duration{false: stopbudget.Drain + neighbourWait, true: takeoverPause + neighbourWait} {
		inWorld(t, draining, func(w *world) {
			w.a.serve(3)
			w.move(w.a, w.b)
			w.a.do(func() { w.a.role.Leading = elected })
			began := time.Now()
			w.a.stop()
			expect(w, "time to stop", time.Since(began), want+takeoverPause) // the last look for local connections
			expect(w, "status", w.a.service.Status(), api.Connections{Reset: 3})
		})
	}
}

func TestShutdownWaitsForDrainingUpToALimit(t *testing.T) {
	inWorld(t, draining, func(w *world) {
		w.a.serve(3)
		w.move(w.a, w.b)
		began := time.Now()
		time.AfterFunc(time.Second, func() {
			expect(w, "limit in the status", w.a.service.Status().Until.Sub(began).Round(time.Second), stopbudget.Drain)
		})
		w.a.service.Finish(w.t.Context())
		expect(w, "time to finish", time.Since(began).Round(time.Second), stopbudget.Drain)
		synctest.Wait() // the new owner tickles in a goroutine of its own
		expect(w, "tickles", w.b.now().tickles, 3)
	})
}

func TestTicklesAreBounded(t *testing.T) {
	inWorld(t, config.Instance{TickleConnections: true}, func(w *world) {
		w.a.serve(maxFlows + 10)
		time.Sleep(2 * sharePeriod)
		expect(w, "requests for an unchanged list", w.a.now().calls, 3)
		w.a.own(false)
		w.b.do(func() { w.b.role.Owning = true })
		w.b.service.Notify()
		time.Sleep(time.Second)
		expect(w, "tickles before the announcement", w.b.now().tickles, 0)
		w.b.own(true)
		time.Sleep(time.Second - 1)
		expect(w, "tickles in a second", w.b.now().tickles, 25000)
		time.Sleep(time.Hour)
		expect(w, "all tickles", w.b.now().tickles, 4*maxFlows)
		expect(w, "list of the other standby", w.c.service.Progress("").Known, 0)
	})
}

func TestInvalidConnectionListsAreRefused(t *testing.T) {
	inWorld(t, config.Instance{}, func(w *world) {
		flow := []byte{0, 80, 4, 0, 10, 1, 0, 1}
		for name, tc := range map[string]struct {
			list    flowList
			refused bool
		}{
			"truncated":       {flowList{testVIP: flow[:7]}, true},
			"no address":      {flowList{{}: flow}, true},
			"too long":        {flowList{testVIP: make([]byte, 8*(maxFlows+1))}, true},
			"another address": {flowList{testVIP.Next(): flow}, false},
			"multicast peer":  {flowList{testVIP: {0, 80, 4, 0, 224, 0, 0, 1}}, false},
		} {
			expect(w, name+" is refused", w.b.Call(w.t.Context(), "a", pathReport, report{Group: testGroup, Reset: tc.list}, nil) != nil, tc.refused)
		}
		time.Sleep(time.Minute)
		expect(w, "tickles", w.a.now().tickles, 0)
	})
}

func TestRelayNeedsARunningEthernetInterface(t *testing.T) {
	link := vip.Link{Name: "eth0", Running: true, MAC: make(net.HardwareAddr, 6)}
	for _, own := range []string{"10.0.0.1/24", "fe80::1/64", "fd00::1/64"} {
		p := netip.MustParsePrefix(own)
		link.Addresses = append(link.Addresses, vip.KernelAddress{Prefix: p, Subnet: p.Masked()})
	}
	for _, tc := range []struct{ prefix, link, base, want string }{
		{"10.0.0.9/24", "eth0", "", "10.0.0.1"},
		{"10.9.0.9/24", "eth0", "", "0.0.0.0"},
		{"fd00::9/64", "eth0", "", "fd00::1"},
		{"fd09::9/64", "eth0", "", "fe80::1"},
		{"10.0.0.9/24", "vrrp.1", "eth0", "10.0.0.1"},
		{"10.9.0.9/24", "vrrp.1", "eth0", "no address of its own"},
		{"10.0.0.9/24", "tun0", "", "not a running Ethernet interface"},
	} {
		at, err := interfaces{link, {Name: "tun0", Running: true}}.siteOf(Address{
			Address: vip.Address{Prefix: netip.MustParsePrefix(tc.prefix), Link: tc.link, Base: tc.base}, Instance: &draining,
		})
		if at.source.String() != tc.want && (err == nil || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%+v: %v, %v", tc, at.source, err)
		}
	}
}

// Nothing interrupts a copy of the list, or the garbage collection after it.
func TestMoveMakesFewCopiesOfALongList(t *testing.T) {
	inWorld(t, config.Instance{}, func(w *world) {
		const count = 200_000
		var before, after runtime.MemStats
		w.a.serve(count)
		runtime.ReadMemStats(&before)
		w.move(w.a, w.b)
		time.Sleep(time.Second)
		runtime.ReadMemStats(&after)
		expect(w, "status", w.a.service.Status(), api.Connections{Reset: count})
		if copies := (after.TotalAlloc - before.TotalAlloc) / uint64(count*reflect.TypeFor[tcpconn.Conn]().Size()); copies > 4 {
			t.Errorf("the move allocated %d times the size of the list", copies)
		}
	})
}

func TestGuardLetsAllResetsOfASlowMachineOut(t *testing.T) {
	inWorld(t, config.Instance{}, func(w *world) {
		w.a.do(func() { w.a.resetTakes = 300 * time.Microsecond })
		w.a.serve(50_000)
		w.move(w.a, w.b)
		time.Sleep(time.Minute)
		expect(w, "status", w.a.service.Status(), api.Connections{Reset: 50_000})
		w.expectNothingDrains()
	})
}

func TestManyResetsEndBeforeTheServiceStops(t *testing.T) {
	const count = 20_000
	for name, tc := range map[string]struct {
		drain    time.Duration
		stopping int
		early    bool
	}{
		"a stop waits":                {stopbudget.Drain, 1, true},
		"no stop waits":               {stopbudget.Drain, 0, false},
		"the drain outlasts the stop": {time.Minute, 1, false},
	} {
		inWorld(t, config.Instance{DrainConnections: tc.drain}, func(w *world) {
			w.a.do(func() { w.a.resetTakes, w.a.outlook.Stopping = 40*time.Microsecond, tc.stopping })
			w.a.serve(1) // a hundred long listings would slow the test down
			w.move(w.a, w.b)
			time.Sleep(stopbudget.Drain - 3*time.Second)
			w.a.serve(count)
			time.Sleep(time.Second)
			expect(w, name+": connections 2 s before the stop", len(w.a.now().conns), count)
			time.Sleep(2 * time.Second)
			expect(w, name+": all are reset at the stop", len(w.a.now().conns) == 0, tc.early)
			w.a.serve(0)
		})
	}
}
