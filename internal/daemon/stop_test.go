package daemon_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// restartTogether restarts daemons as systemd does, each one skew after the one before.
func restartTogether(skew time.Duration, all ...*daemontest.Machine) {
	const tick, startTakes = 10 * time.Millisecond, 100 * time.Millisecond
	down := make([]time.Duration, len(all))
	for now := time.Duration(0); now < 10*time.Second; now += tick {
		for i, m := range all {
			if now == time.Duration(i)*skew {
				m.Terminate()
			}
			if !m.Running() {
				if down[i] += tick; down[i] == startTakes {
					m.Start()
				}
			}
		}
		time.Sleep(tick)
	}
}

func TestRestartOfBothDaemonsKeepsTheOwnerAndItsConnections(t *testing.T) {
	for _, skew := range []time.Duration{-50, -10, 0, 10, 200, 500} {
		skew *= time.Millisecond
		t.Run(fmt.Sprint("standby after ", skew), func(t *testing.T) {
			if skew.Abs() != 10*time.Millisecond {
				testutil.Long(t)
			}
			restartKeepsOwner(t, 150, func(owner, standby *daemontest.Machine) {
				if skew < 0 {
					restartTogether(-skew, standby, owner)
				} else {
					restartTogether(skew, owner, standby)
				}
			})
		})
	}
}

// The default pair has equal priorities. Either node may own only if the standby starts over a timeout sooner.
func TestRestartOfBothDaemonsKeepsTheOwnerAtEqualPriority(t *testing.T) {
	for _, lead := range testutil.Sample[time.Duration](250, 150, 100, 50, 20) {
		lead *= time.Millisecond
		t.Run(fmt.Sprint("standby starts sooner by ", lead), func(t *testing.T) {
			restartKeepsOwner(t, 100, func(owner, standby *daemontest.Machine) {
				owner.Terminate()
				standby.Terminate()
				testutil.Must(t, errors.Join(owner.Wait(), standby.Wait()))
				standby.Start()
				time.Sleep(lead)
				owner.Start()
				time.Sleep(10 * time.Second)
			})
		})
	}
}

// restartKeepsOwner judges a restart of a pair whose standby has the priority 100.
func restartKeepsOwner(t *testing.T, ownersPriority int, restart func(owner, standby *daemontest.Machine)) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(ownersPriority, "nopreempt"), daemontest.File(100, "nopreempt"))
		w.AwaitHealthy(all...)
		owner, standby := all[0], all[1]
		w.AwaitOwner(daemontest.VIP, owner)
		owner.Connect(daemontest.VIP)
		restart(owner, standby)
		if events := standby.Events(); mentions(events, "answers") {
			t.Fatalf("the standby was promoted: %q", events)
		}
		if events := owner.Events(); mentions(events, "reset connection") {
			t.Errorf("the owner has ended its connection: %q", events)
		}
		w.AwaitOwner(daemontest.VIP, owner)
		w.AwaitHealthy(all...)
	})
}

func TestRestartOfBothDaemonsKeepsTheOwnerOfEachGroup(t *testing.T) {
	testutil.Long(t)
	file := func(web, db int) string {
		return "raft {\n ownership separate\n}\n" + daemontest.File(web) + strings.NewReplacer("WEB", "DB", "51", "52").Replace(onlySecond(db))
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all, owned := w.Start(file(150, 100), file(100, 150)), []netip.Addr{daemontest.VIP, second}
		time.Sleep(10 * time.Second)
		for i, m := range all {
			w.AwaitOwner(owned[i], m)
			m.Connect(owned[i])
			m.Events()
		}
		restartTogether(20*time.Millisecond, all...)
		for i, m := range all {
			if events := m.Events(); mentions(events, "answers "+owned[1-i].String()) {
				t.Errorf("%v was promoted: %q", m, events)
			}
			w.AwaitOwner(owned[i], m)
		}
	})
}

func TestRestartOfThreeDaemonsPromotesNoStandbyThatReportsSooner(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150, "nopreempt"), daemontest.File(120, "nopreempt"), daemontest.File(100, "nopreempt"))
		w.AwaitHealthy(all...)
		time.Sleep(3 * time.Second)
		all[0].Connect(daemontest.VIP)
		restartTogether(10*time.Millisecond, all[2], all[1], all[0])
		for _, m := range all[1:] {
			if mentions(m.Events(), "answers") {
				t.Errorf("%v was promoted", m)
			}
		}
	})
}

func TestRollingRestartLeavesOnlyShortGaps(t *testing.T) {
	for _, nodes := range testutil.Sample(2, 3) {
		daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
			files := []string{daemontest.File(150), daemontest.File(100), daemontest.File(50)}[:nodes]
			all := w.Start(files...)
			w.AwaitHealthy(all...)
			before := w.Takeovers()
			for i, m := range all {
				restartWith(m, files[i])
			}
			if gap, moves := w.LongestGap(), w.Takeovers()-before; gap > 50*time.Millisecond || moves != 2 {
				t.Errorf("%d nodes: %d moves, with a gap of up to %v", nodes, moves, gap)
			}
		})
	}
}
