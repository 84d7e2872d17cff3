package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// pause pauses a machine. It reports whether another machine
// answered for the address meanwhile.
func pause(w *daemontest.World, m *daemontest.Machine, length time.Duration) (moved bool) {
	owner, heal := w.Owner(daemontest.VIP), m.Pause()
	defer time.AfterFunc(length, heal).Stop()
	for end := time.Now().Add(length + 6037*time.Millisecond); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		now := w.Owner(daemontest.VIP)
		moved = moved || now != nil && now != owner
	}
	return moved
}

func awaitTimeout(w *daemontest.World, m *daemontest.Machine, seconds float64, mode string) (h api.Heartbeat) {
	w.Await(daemontest.Patience, func() error {
		c := m.Status().Cluster
		if h = c.Heartbeat; c.HeartbeatTimeout != seconds || h.Mode != mode {
			return fmt.Errorf("the timeout is %v s (%+v), want %v s (%s)", c.HeartbeatTimeout, h, seconds, mode)
		}
		return nil
	})
	return h
}

func TestOnlyTheFirstTwoPausesMoveTheAddress(t *testing.T) {
	plain := daemontest.File(100)
	register := "raft {\n tiebreak file:///mnt/share\n}\n" + plain
	for name, files := range testutil.SampleNamed(map[string][]string{"lan": {plain, plain}, "register": {register, register}, "three voters": {plain, plain, plain}}) {
		for _, ofOwner := range testutil.Sample(true, false) {
			t.Run(fmt.Sprint(name, ", owner pauses: ", ofOwner), func(t *testing.T) {
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					all := w.Start(files...)
					w.AwaitHealthy(all...)
					for i := range 10 {
						m := all[0]
						if owner := w.Owner(daemontest.VIP); ofOwner {
							m = owner
						} else if m == owner {
							m = all[1]
						}
						if pause(w, m, 1500*time.Millisecond) && i >= 2 {
							t.Errorf("pause %d has moved the address", i+1)
						}
						if i == 0 {
							awaitTimeout(w, m, 0.3, api.HeartbeatAuto)
						}
						if i < 2 && name == "lan" {
							w.ForgetOverlaps() // a machine that is only cut off goes on answering; a paused one would not
						}
					}
					if h := awaitTimeout(w, all[0], 2.4, api.HeartbeatAuto); !strings.Contains(h.Why, "was silent for") || h.LongestPause < 1.4 || h.FallsAfter.IsZero() {
						t.Errorf("status explains the timeout as %+v", h)
					}
				})
			})
		}
	}
}

// A silence begins at the last heartbeat, so the time between two heartbeats adds to a pause.
func TestLastStepOutlastsAPauseThatBeginsAtAnyInstant(t *testing.T) {
	const length = 1700 * time.Millisecond // a pause of 1.5 s, and a slow wake-up
	plain := daemontest.File(100)
	register := "raft {\n tiebreak file:///mnt/share\n}\n" + plain
	for name, files := range testutil.SampleNamed(map[string][]string{"lan": {plain, plain}, "register": {register, register}, "three voters": {plain, plain, plain}}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := w.Start(files...)
				w.AwaitHealthy(all...)
				pause(w, all[1], length)
				heal := all[1].Pause()
				time.Sleep(length)
				heal()
				time.Sleep(1800 * time.Millisecond) // the new timeout must be in force by then
				owner, takeovers := w.Owner(daemontest.VIP), w.Takeovers()
				for i := range 8 { // each begins 100 ms later between two heartbeats
					heal := owner.Pause()
					time.Sleep(length)
					if w.Owner(daemontest.VIP) != owner {
						t.Errorf("the lease has ended in pause %d", i+3)
					}
					heal()
					time.Sleep(2500*time.Millisecond - length)
				}
				if moves := w.Takeovers() - takeovers; moves > 0 {
					t.Errorf("the address has moved %d times", moves)
				}
			})
		})
	}
}

func TestRestartsOutagesAndTransfersAreNoPauses(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(100), daemontest.File(100), daemontest.File(100))
		for i := range 6 {
			daemontest.Must[api.TransferResult](all[0], api.PathTransfer, api.TransferRequest{Node: all[(i+1)%2].Name})
			time.Sleep(time.Second)
		}
		for range 2 {
			m := w.Owner(daemontest.VIP)
			m.Kill()
			time.Sleep(time.Second)
			m.Start()
			w.AwaitHealthy(all...)
			pause(w, w.Owner(daemontest.VIP), 10*time.Second)
		}
		if h := awaitTimeout(w, all[0], 0.3, api.HeartbeatAuto); h.LongestPause != 0 {
			t.Errorf("a pause of %v s was recorded", h.LongestPause)
		}
	})
}

func TestNetworkFaultsAndWitnessesRaiseNoTimeout(t *testing.T) {
	type machines = []*daemontest.Machine
	for name, fault := range testutil.SampleNamed(map[string]func(*daemontest.World, machines) (heal func()){
		"the standby's cable": func(_ *daemontest.World, all machines) func() { return all[1].Isolate() },
		"the owner's cable":   func(w *daemontest.World, _ machines) func() { return w.Owner(daemontest.VIP).Isolate() },
		"only replies are lost": func(w *daemontest.World, all machines) func() {
			return w.Net.Cut(daemontest.Direction{From: all[1].IP, To: all[0].IP})
		},
		"a witness pauses": func(_ *daemontest.World, all machines) func() { return all[2].Pause() },
	}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := append(w.Start(daemontest.File(150), daemontest.File(100)), w.Add(""))
				if err := all[2].Join(all[0], daemontest.JoinOptions{Witness: true}); err != nil {
					t.Fatal(err)
				}
				all[2].Start()
				w.AwaitVoters(all...)
				time.Sleep(5 * time.Second)
				for range 3 {
					time.AfterFunc(1500*time.Millisecond, fault(w, all))
					time.Sleep(8 * time.Second)
				}
				if h := awaitTimeout(w, all[0], 0.3, api.HeartbeatAuto); h.LongestPause != 0 {
					t.Errorf("a pause of %v s was recorded", h.LongestPause)
				}
			})
		})
	}
}

func TestRaisedTimeoutSurvivesRestartsUntilOneFileHasANumber(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		file := daemontest.File(100)
		all := w.Start(file, file, file)
		for range 2 {
			pause(w, all[2], 450*time.Millisecond)
		}
		for _, m := range all {
			m.Kill()
		}
		for _, m := range all {
			m.Start()
		}
		time.Sleep(10 * time.Second)
		awaitTimeout(w, all[0], 1.2, api.HeartbeatAuto)
		for _, step := range []struct{ value, mode string }{{"300ms", api.HeartbeatFixed}, {"auto", api.HeartbeatAuto}} {
			if _, err := all[1].Reload("raft {\n heartbeat_timeout " + step.value + "\n}\n" + file); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			awaitTimeout(w, all[0], 0.3, step.mode)
		}
	})
}
