package daemon_test

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const drains25 = "drain_connections 25"

// awaitStop plays the tracking unit, and returns how long the stop has waited.
func awaitStop(m *daemontest.Machine, name string) time.Duration {
	began := time.Now()
	for time.Since(began) < 25*time.Second {
		if daemontest.Must[api.ServiceStop](m, api.PathServiceStop, api.ServiceStopRequest{Service: name}) == (api.ServiceStop{}) {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return time.Since(began)
}

// restartAll restarts haproxy on each machine after its delay, and fails if an address is on a machine without one.
func restartAll(t *testing.T, w *daemontest.World, delays map[*daemontest.Machine]time.Duration, addresses ...netip.Addr) {
	var restarts sync.WaitGroup
	for m, delay := range delays {
		restarts.Go(func() {
			time.Sleep(delay)
			m.Units.BeginRestart(haproxy)
			awaitStop(m, haproxy)
			m.Units.ContinueRestart(haproxy)
			for range 100 {
				for _, ip := range addresses {
					if w.Owner(ip) == m {
						t.Errorf("%v is on %v, whose proxy restarts", ip, m)
						return
					}
				}
				time.Sleep(20 * time.Millisecond)
			}
			m.Units.Set(haproxy, true)
		})
	}
	restarts.Wait()
}

func TestRestartsOfAProxyTakeTurns(t *testing.T) {
	const ms = time.Millisecond
	for _, later := range testutil.Sample(0, ms, 3*ms, 10*ms, 300*ms, 3*time.Second, -ms, -10*ms, -300*ms, -time.Second) {
		t.Run(fmt.Sprint("the standby ", later, " later"), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := startServed(w, daemontest.File(150, tracks, drains25), daemontest.File(100, tracks, drains25))
				download := time.AfterFunc(8*time.Second, all[0].Connect(daemontest.VIP))
				defer download.Stop()
				restartAll(t, w, map[*daemontest.Machine]time.Duration{all[0]: -later, all[1]: later}, daemontest.VIP)
				if events := all[0].Events(); mentions(events, "reset") {
					t.Errorf("the download was cut: %q", events)
				}
			})
		})
	}
}

func TestEndlessConnectionLeavesTheNextNodeItsTurn(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks, drains25), daemontest.File(100, tracks, drains25))
		all[0].Connect(daemontest.VIP)
		restartAll(t, w, map[*daemontest.Machine]time.Duration{all[0]: 0, all[1]: 200 * time.Millisecond}, daemontest.VIP)
	})
}

func TestOwnersOfTwoGroupsDoNotWaitForEachOther(t *testing.T) {
	file := func(priority int) string {
		other := strings.NewReplacer("WEB", "API", "51", "52", daemontest.VIP.String(), second.String()).Replace(daemontest.File(250-priority, tracks))
		return "raft {\n ownership separate\n}\n" + daemontest.File(priority, tracks) + other
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, file(150), file(100))
		w.AwaitOwner(second, all[1])
		began := time.Now()
		restartAll(t, w, map[*daemontest.Machine]time.Duration{all[0]: 0, all[1]: 0}, daemontest.VIP, second)
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("two restarts of 2 s took %v", took)
		}
	})
}

func TestStopWaitsOnlyForAProxyThatRestarts(t *testing.T) {
	type machine = *daemontest.Machine
	const database = "postgresql"
	for name, tt := range testutil.SampleNamed(map[string]struct {
		service, line string
		then          func(peer machine)
		waits         bool
	}{
		"it restarts":        {haproxy, "", func(machine) {}, true},
		"it loses power":     {haproxy, "", func(m machine) { m.PowerOff() }, false},
		"its daemon stops":   {haproxy, "", func(m machine) { m.Stop() }, false},
		"its start fails":    {haproxy, "", func(m machine) { m.Units.Set(haproxy, false); m.Units.Fail(haproxy) }, false},
		"it stops for good":  {haproxy, "", func(m machine) { m.Units.Set(haproxy, false) }, false},
		"it has a hook":      {haproxy, `notify_master "/bin/true"`, func(machine) {}, false},
		"it runs a database": {database, "", func(machine) {}, false},
		"it is drained": {haproxy, "", func(m machine) {
			daemontest.Must[api.Done](m, api.PathDrain, api.DrainRequest{Node: m.Name, Drained: true})
		}, false},
	}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				lines := strings.Replace(tracks, haproxy, tt.service, 1) + "\n" + tt.line
				all := w.Start(daemontest.File(150, lines), daemontest.File(100, lines))
				for _, m := range all {
					m.Units.Set(tt.service, true)
				}
				time.Sleep(15 * time.Second)
				all[1].Units.BeginRestart(tt.service)
				awaitStop(all[1], tt.service)
				all[1].Units.ContinueRestart(tt.service)
				tt.then(all[1])
				all[0].Units.BeginRestart(tt.service)
				if waited := awaitStop(all[0], tt.service); (waited > 4*time.Second) != tt.waits {
					t.Errorf("the owner's stop waits for %v", waited)
				}
			})
		})
	}
}

func TestOnlyAProxyThatStopsIsReloaded(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks, drains25), daemontest.File(100, tracks, drains25))
		drain := func(drained bool) string {
			done := daemontest.Must[api.Done](all[1], api.PathDrain, api.DrainRequest{Node: all[0].Name, Drained: drained})
			return done.Message + strings.Join(done.Warnings, "\n")
		}
		if said := drain(true); strings.Contains(said, "reload") {
			t.Errorf("without a connection, drain says %q", said)
		}
		all[1].Connect(daemontest.VIP)
		drain(false)
		w.AwaitOwner(daemontest.VIP, all[0])
		time.Sleep(time.Minute)
		all[0].Connect(daemontest.VIP)
		if said := drain(true); !strings.Contains(said, all[0].Name+" does not reload haproxy") {
			t.Errorf("drain says %q", said)
		}
		time.Sleep(5 * time.Second)
		all[0].Units.BeginRestart(haproxy) // during the drain
		time.Sleep(time.Minute)
		for i, want := range []int{1, 0} {
			if n := all[i].Units.Reloads(haproxy); n != want {
				t.Errorf("%v has reloaded its proxy %d times, want %d", all[i], n, want)
			}
		}
	})
}
