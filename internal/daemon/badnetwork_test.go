package daemon_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const fixedTimeout = "raft {\n heartbeat_timeout 300ms\n}\n"

func loss(percent int) daemontest.Weather {
	return daemontest.Weather{Lost: percent, LostSegments: percent}
}

// silentWithin returns for how much of a time no machine answers for the address.
func silentWithin(w *daemontest.World, d time.Duration) (silent time.Duration) {
	for range d / time.Millisecond {
		if time.Sleep(time.Millisecond); w.Owner(daemontest.VIP) == nil {
			silent += time.Millisecond
		}
	}
	return silent
}

// RAFTVIP_LOSS_TRIALS sets the number of trials; -v prints the gaps.
func TestFailoverUnderPacketLoss(t *testing.T) {
	testutil.Long(t)
	trials, err := strconv.Atoi(cmp.Or(os.Getenv("RAFTVIP_LOSS_TRIALS"), "5"))
	testutil.Must(t, err)
	const h = daemontest.Heartbeat
	for _, c := range []struct {
		percent       int
		median, worst time.Duration
	}{{20, h * 11 / 10, 2 * h}, {50, 2 * h, daemontest.Patience}} {
		daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
			file := fixedTimeout + daemontest.File(100)
			all := w.Start(file, file, file)
			var gaps []time.Duration
			for i := range trials {
				w.AwaitHealthy(all...)
				w.Net.SetUsualWeather(loss(c.percent))
				time.Sleep(time.Duration(1000+i%10*1237) * time.Millisecond)
				w.Await(daemontest.Patience, func() error {
					if w.Owner(daemontest.VIP) == nil {
						return fmt.Errorf("no owner")
					}
					return nil
				})
				powerOn, began := w.Owner(daemontest.VIP).PowerOff(), time.Now()
				for w.Owner(daemontest.VIP) == nil && time.Since(began) <= daemontest.Patience {
					time.Sleep(time.Millisecond)
				}
				gaps = append(gaps, time.Since(began))
				w.Net.SetUsualWeather(daemontest.Weather{})
				powerOn()
				time.Sleep(3 * time.Second)
			}
			slices.Sort(gaps)
			median, worst := gaps[len(gaps)/2], gaps[len(gaps)-1]
			if t.Logf("%d %% loss: median %v, worst %v", c.percent, median, worst); median > c.median || worst > c.worst {
				t.Errorf("want at most %v and %v", c.median, c.worst)
			}
		})
	}
}

func TestRepeatedAndLateDatagramsDuringElectionsGiveOneOwner(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		file := fixedTimeout + daemontest.File(100)
		all := w.Start(file, file, file)
		w.Net.SetUsualWeather(daemontest.Weather{Lost: 30, Repeated: 40, Late: 40, LostSegments: 30})
		before := w.Takeovers()
		for i := range 24 {
			heal := all[i%3].Isolate()
			time.Sleep(time.Duration(250+i*31) * time.Millisecond)
			heal()
			time.Sleep(time.Duration(i%5) * 200 * time.Millisecond)
		}
		if w.Takeovers()-before < 4 {
			t.Errorf("only %d takeovers", w.Takeovers()-before)
		}
		w.Net.SetUsualWeather(daemontest.Weather{})
		w.AwaitHealthy(all...)
	})
}

func TestGroupThatFailsEverywhereLeavesOthersTheirToleranceOfLoss(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		broken := netip.MustParseAddr("192.0.2.101")
		file := func(priority int) string {
			return "raft {\n heartbeat_timeout 300ms\n ownership separate\n}\n" + daemontest.File(priority) + fmt.Sprintf(
				"vrrp_instance DB {\n interface %s\n priority %d\n virtual_ipaddress {\n %v/24\n }\n track_interface {\n backend\n }\n}\n", daemontest.Link, priority, broken)
		}
		all := w.Start(file(150), file(120), file(100))
		w.AwaitOwner(daemontest.VIP, all[0])
		w.AwaitOwner(broken, all[0])
		for _, m := range slices.Backward(all) { // the first node goes on leading both groups
			m.Tracked.Set("backend", false)
			time.Sleep(time.Second)
		}
		w.AwaitOwner(broken, nil)
		time.Sleep(5 * time.Second)
		w.Net.SetUsualWeather(loss(50))
		if silent := silentWithin(w, 40*time.Second); silent > 0 {
			t.Errorf("the healthy address was silent for %v", silent)
		}
	})
}

func TestFaultyOwnerWithoutTCPLetsTheOthersElect(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		const tracked = "track_interface {\n backend\n }"
		all := w.Start(daemontest.File(150, tracked), daemontest.File(120, tracked), daemontest.File(100, tracked))
		w.AwaitOwner(daemontest.VIP, all[0])
		out, in := all[0].Directions()
		w.Net.CutStreams(append(out, in...)...)
		if silent := silentWithin(w, 15*time.Second); silent > 0 {
			t.Errorf("the address was silent for %v", silent)
		}
		all[0].Tracked.Set("backend", false)
		if silent := silentWithin(w, 15*time.Second); silent > 4*time.Second || w.Owner(daemontest.VIP) == all[0] {
			t.Errorf("%v owns after a gap of %v", w.Owner(daemontest.VIP), silent)
		}
	})
}

func TestFirewallThatForgetsConnectionsMovesNothingWithoutUDP(t *testing.T) {
	for _, nodes := range testutil.Sample(2, 3) {
		daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
			w.Net.SetUsualWeather(daemontest.Weather{Lost: 100})
			all := w.Start(slices.Repeat([]string{fixedTimeout + daemontest.File(100)}, nodes)...)
			w.AwaitHealthy(all...)
			before := w.Takeovers()
			for i := range 6 {
				w.Net.Forget(all[i%nodes].IP)
				if silent := silentWithin(w, 7013*time.Millisecond); silent > 0 || w.Takeovers() != before {
					t.Fatalf("%d nodes, reload %d: silent for %v, with %d takeovers", nodes, i, silent, w.Takeovers()-before)
				}
			}
		})
	}
}
