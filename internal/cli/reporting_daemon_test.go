package cli_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// startTrackingPair starts a pair that has just begun to track a running HAProxy. n1 is the owner.
func (o operator) startTrackingPair() (n1, n2 *dt.Machine) {
	o.t.Helper()
	all := o.Start(dt.File(150), dt.File(100))
	o.AwaitHealthy(all...)
	o.AwaitOwner(dt.VIP, all[0])
	for _, m := range all {
		m.Units.Set("haproxy", true)
		m.Units.Listen("haproxy", 80)
	}
	o.run(all[0], "service track haproxy")
	return all[0], all[1]
}

func TestTimeOfADrainOutlastsRestartsAndEndsWithIt(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		wantSince := func(m *dt.Machine, drained time.Time) {
			t.Helper()
			time.Sleep(10 * time.Second)
			got := runJSON[api.Status](o, m, "status").Health
			if got.Maintenance == nil || got.Maintenance.Nodes[0].Since.Sub(drained).Abs() > time.Second {
				t.Fatalf("status on %v says %q, want maintenance since %v", m, got, drained)
			}
			_, metrics := m.Get("/metrics")
			o.must(containsAll(metrics, "raftvip_maintenance 1", `raftvip_node_info{member="`+m.Name+`"} 1`))
		}
		for range 2 {
			o.run(n2, "drain")
			drained := time.Now()
			for _, m := range []*dt.Machine{n2, n1} {
				wantSince(m, drained)
				m.Stop()
				m.Start()
				wantSince(m, drained)
			}
			o.run(n2, "undrain", "n2 may own addresses again")
			o.AwaitHealthy(n1, n2)
			_, metrics := n1.Get("/metrics")
			o.must(containsAll(metrics, "raftvip_maintenance 0"))
		}
	})
}

func TestStatusOfOneGroupShowsTheTimeOfADrainInTheLocalZone(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		o.run(n2, "drain")
		time.Sleep(10 * time.Second)
		since := runJSON[api.Status](o, n1, "status").Health.Maintenance.Nodes[0].Since
		o.run(n1, "status -g default --check --allow-maintenance", "drained since "+display.Time(since))
		o.run(n1, "status -g default --check --allow-maintenance --json", "drained since "+display.UTC(since))
	})
}

func TestUndrainOfANodeThatIsNotDrainedNamesTheOneThatIs(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		o.run(n1, "drain n2")
		for _, event := range []func(){func() {}, n2.Kill} {
			event()
			time.Sleep(5 * time.Second)
			r := try(n1, "undrain")
			o.must(r.is(0, "n1 is not drained"))
			o.must(containsAll(r.stderr, "raftvip undrain n2"))
		}
	})
}

func TestNodeThatIsOffHasNoResults(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		n2.Stop()
		for range 4 { // its last report is at first only a moment old
			time.Sleep(time.Second)
			st := n1.Status()
			if n, inGroup := st.Nodes[1], st.Groups[0].Nodes[1]; len(n.Services)+len(n.Checks)+len(n.Ports)+len(inGroup.Services) > 0 {
				t.Fatalf("status has %+v and %+v for the stopped node, want no services, checks or ports", n, inGroup)
			}
		}
	})
}

func TestOnlyAServiceThatHasStartedIsShownAsJustStarted(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		time.Sleep(2 * time.Second)
		for _, command := range []string{"status", "service list"} {
			if out := o.run(n1, command, "up"); strings.Contains(out, "just started") {
				t.Errorf("%s says of a service that is older than its tracking:\n%s", command, out)
			}
		}
		n2.Units.Set("haproxy", false)
		time.Sleep(time.Second)
		n2.Units.Set("haproxy", true)
		time.Sleep(2 * time.Second)
		o.run(n1, "status", "haproxy just started")
	})
}

func TestHistoryCountsFromTheLastPollThatSawTheService(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		time.Sleep(20 * time.Second)
		const afterPoll = 100 * time.Millisecond
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + afterPoll)))
		stopped := time.Now()
		n1.Units.SetUnmarked("haproxy", false)
		o.AwaitOwner(dt.VIP, n2)
		waited := time.Since(stopped)
		time.Sleep(15 * time.Second)
		history := runJSON[[]api.Move](o, n2, "history")
		last := history[len(history)-1]
		if stated := last.Gap + last.Failing; stated < waited.Seconds()-0.05 || stated > waited.Seconds()+1 {
			t.Errorf("clients waited %v, and history states %.3f s: %+v", waited, stated, history)
		}
	})
}

// A stand-in's reports wait for its dead peer. Its status and history must not wait with them.
func TestStandInShowsItsServiceAtOnce(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		time.Sleep(20 * time.Second)
		n1.PowerOff()
		o.AwaitOwner(dt.VIP, n2)
		for range 5 {
			for _, want := range []api.HealthState{api.Outage, api.Degraded} {
				n2.Units.Set("haproxy", want == api.Degraded)
				time.Sleep(300 * time.Millisecond)
				if got := n2.Status().Health; got.State != want {
					t.Fatalf("300 ms after the service has changed, status says %q, want %s", got, want)
				}
			}
		}
	})
}

func TestStandInRecordsTheWholeOutageOfItsService(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		time.Sleep(20 * time.Second)
		n1.PowerOff()
		o.AwaitOwner(dt.VIP, n2)
		const down = 3 * time.Second
		for range 5 {
			time.Sleep(20*time.Second + 300*time.Millisecond) // each outage begins at another time between two reports
			n2.Units.Set("haproxy", false)
			time.Sleep(down)
			n2.Units.Set("haproxy", true)
			time.Sleep(5 * time.Second)
			history := runJSON[[]api.Move](o, n2, "history")
			last := history[len(history)-1]
			if stated := last.Gap + last.Failing; math.Abs(stated-down.Seconds()) > 0.5 {
				t.Errorf("the service was down for %v, and history states %.3f s: %+v", down, stated, last)
			}
		}
	})
}

func TestPlannedHandOverLogsTheLossOfOwnership(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.startTrackingPair()
		log := restartWithLog(n1)
		o.AwaitOwner(dt.VIP, n1)
		o.repeat(n1, "transfer n2", 0)
		o.AwaitOwner(dt.VIP, n2)
		if got := strings.Count(log.String(), "not owner any more"); got != 1 || !strings.Contains(log.String(), "handed over to n2") {
			t.Errorf("the old owner has logged the loss %d times, want once with its successor:\n%s", got, log)
		}
	})
}

func TestHintThatCitesAPageSaysWhereItIs(t *testing.T) {
	operate(t, func(o operator) {
		n1, _ := o.startTrackingPair()
		const note = "/usr/share/doc/raftvip"
		if out := o.run(n1, "status"); strings.Contains(out, note) {
			t.Errorf("status cites no page, but says:\n%s", out)
		}
		o.run(n1, "tiebreak set off")
		o.repeat(n1, "status", 0, "(docs/pair.md)", note)
	})
}
