package daemon_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const (
	haproxy = "haproxy"
	tracks  = "track_service {\n haproxy\n }"
)

// startServed starts a cluster whose machines all run haproxy.
func startServed(w *daemontest.World, files ...string) []*daemontest.Machine {
	all := w.Start(files...)
	for _, m := range all {
		m.Units.Set(haproxy, true)
	}
	time.Sleep(service.NewFor + 2*time.Second)
	return all
}

func stopWaitsFor(m *daemontest.Machine) api.ServiceStop {
	return daemontest.Must[api.ServiceStop](m, api.PathServiceStop, api.ServiceStopRequest{Service: haproxy})
}

func wantFirstProblem(t *testing.T, m *daemontest.Machine, code, node string) {
	t.Helper()
	if all := m.Status().Problems; len(all) == 0 || all[0].Code != code || all[0].Node != node || !strings.HasSuffix(all[0].Fix.String(), "systemctl enable --now haproxy") {
		t.Errorf("the problems are %+v, want %s on %s first", all, code, node)
	}
}

func TestCrashLoopOfTheServiceMovesTheAddressOnce(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
		before := w.Takeovers()
		for range 15 {
			all[0].Units.Set(haproxy, false)
			time.Sleep(40 * time.Millisecond)
			if got := w.Owner(daemontest.VIP); got != all[1] {
				t.Fatalf("%v owns", got)
			}
			all[0].Units.Set(haproxy, true)
			time.Sleep(4 * time.Second)
		}
		if moves := w.Takeovers() - before; moves != 1 {
			t.Errorf("the address moved %d times", moves)
		}
		w.AwaitOwner(daemontest.VIP, all[0])
	})
}

// The standby's report is unchanged when it returns, so only the owner's own timer can notice it.
func TestDeadServiceIsLeftAsSoonAsTheStandbyReturns(t *testing.T) {
	for _, away := range testutil.Sample(1500*time.Millisecond, 4100*time.Millisecond, 4400*time.Millisecond, 4700*time.Millisecond) {
		t.Run(away.String(), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
				resume := all[1].Stall()
				time.Sleep(away - 200*time.Millisecond)
				all[0].Units.Set(haproxy, false)
				time.Sleep(200 * time.Millisecond)
				resume()
				back := time.Now()
				for w.Owner(daemontest.VIP) != all[1] && time.Since(back) < 5*time.Second {
					time.Sleep(time.Millisecond)
				}
				const most = (100 + 200 + 10) * time.Millisecond // the next heartbeat, the owner's next look, and the hand-over
				if took := time.Since(back); took > most {
					t.Errorf("the standby takes over after %v, want at most %v", took, most)
				}
			})
		})
	}
}

func TestServiceDownEverywhereKeepsTheAddressAndIsAnOutage(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
		all[1].Units.Set(haproxy, false)
		time.Sleep(time.Second)
		wantFirstProblem(t, all[0], "service-down", all[1].Name)
		if survives := all[0].Status().Cluster.Tolerates; *survives != 0 {
			t.Errorf("the pair is said to survive the loss of %d nodes", *survives)
		}
		if _, err := daemontest.Call[api.TransferResult](all[0], api.PathTransfer, api.TransferRequest{Node: all[1].Name}); err == nil {
			t.Error("a transfer to the dead service was accepted")
		}
		all[0].Units.Set(haproxy, false)
		if stop := stopWaitsFor(all[0]); stop != (api.ServiceStop{}) {
			t.Errorf("the stop on the last served node waits for %+v", stop)
		}
		time.Sleep(5 * time.Second)
		wantFirstProblem(t, all[1], "owner-service-down", all[0].Name)

		all[0].PowerOff()
		w.AwaitOwner(daemontest.VIP, all[1]) // as a stand-in, although its service is down
	})
}

func TestStopOfTheServiceWaitsForTheMoveAndTheDrain(t *testing.T) {
	const drains = "drain_connections 20"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks, drains), daemontest.File(100, tracks, drains))
		finish := all[0].Connect(daemontest.VIP)
		all[0].Units.BeginStop(haproxy)
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if stop := stopWaitsFor(all[0]); !stop.Moving && !stop.Draining {
				t.Fatalf("the service may stop while %v owns and a connection is open", w.Owner(daemontest.VIP))
			}
		}
		finish()
		time.Sleep(3 * time.Second)
		if stop, events := stopWaitsFor(all[0]), all[0].Events(); stop != (api.ServiceStop{}) || mentions(events, "reset") || w.Owner(daemontest.VIP) != all[1] {
			t.Errorf("the stop waits for %+v after %q", stop, events)
		}
	})
}

func TestJoiningNodeTracksTheServiceOfInit(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		first, joined := w.Add(daemontest.File(100)), w.Add("raft {\n}\n")
		first.Units.Set(haproxy, true)
		joined.Units.Set(haproxy, true)
		first.Init(haproxy)
		first.Start()
		w.AwaitOwner(daemontest.VIP, first)
		testutil.Must(t, joined.Join(first, daemontest.JoinOptions{}))
		joined.Start()
		w.AwaitHealthy(first, joined)
		first.Units.Set(haproxy, false)
		w.AwaitOwner(daemontest.VIP, joined)

		daemontest.Must[api.Done](first, api.PathTrack, api.TrackRequest{Service: haproxy})
		w.AwaitHealthy(first, joined)
		if first.Units.Tracks(haproxy) || joined.Units.Tracks(haproxy) {
			t.Error("the tracking unit stays enabled after untrack")
		}
	})
}

func TestSettingUpTrackingMovesNothing(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(100), daemontest.File(100))
		before := w.Takeovers()
		w.Owner(daemontest.VIP).Units.SlowDown(5 * time.Second)
		daemontest.Must[api.Done](all[1], api.PathTrack, api.TrackRequest{Service: haproxy, Tracked: true})
		time.Sleep(20 * time.Second)
		if moves, services := w.Takeovers()-before, all[1].Status().Nodes[0].Services; moves != 0 || len(services) != 1 || services[0].State != api.ServiceUp {
			t.Errorf("the address moved %d times, and the services are %+v", moves, services)
		}
	})
}

func TestEachGroupFollowsItsOwnService(t *testing.T) {
	testutil.Long(t)
	file := func(priority int) string {
		other := strings.NewReplacer("WEB", "DB", "51", "52", daemontest.VIP.String(), second.String(), haproxy, "pgbouncer").Replace(daemontest.File(priority, tracks))
		return "raft {\n ownership separate\n}\n" + daemontest.File(priority, tracks) + other
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, file(150), file(100), file(50))
		all[2].Units.Set("pgbouncer", true)
		w.AwaitOwner(second, all[2])
		time.Sleep(time.Minute)
		if got := w.Owner(daemontest.VIP); got != all[0] {
			t.Errorf("%v owns the address of haproxy", got)
		}
	})
}
