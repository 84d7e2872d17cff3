package daemon_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// Neither a hand-over nor an election may give a returning node the address before keepalived would.
func TestReturningNodeWaitsAsABackup(t *testing.T) {
	const masterDown = 3400 * time.Millisecond // at priority 150
	for name, leave := range testutil.SampleNamed(map[string]func(*daemontest.Machine) (back func()){
		"stop":      func(m *daemontest.Machine) func() { m.Stop(); return m.Start },
		"kill":      func(m *daemontest.Machine) func() { m.Kill(); return m.Start },
		"power":     (*daemontest.Machine).PowerOff,
		"partition": (*daemontest.Machine).Isolate,
	}) {
		for _, nodes := range testutil.Sample(2, 3) {
			t.Run(fmt.Sprint(name, nodes), func(t *testing.T) {
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					all := w.Start([]string{daemontest.File(150), daemontest.File(100), daemontest.File(50)}[:nodes]...)
					w.AwaitHealthy(all...)
					w.AwaitOwner(daemontest.VIP, all[0])
					back := leave(all[0])
					w.AwaitOwner(daemontest.VIP, all[1])
					time.Sleep(10 * time.Second)
					returned := time.Now()
					back()
					w.AwaitOwner(daemontest.VIP, all[0])
					if waited := time.Since(returned); waited < masterDown {
						t.Errorf("the node took the address back after %v", waited)
					}
				})
			})
		}
	}
}

func TestURLThatFailsOnEachOwnerMovesTheAddressEverLessOften(t *testing.T) {
	testutil.Long(t)
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		w, all := p.World, []*daemontest.Machine{p.first, p.second}
		p.set(state.SetCommand{Check: new(healthz)})
		time.Sleep(3 * time.Second)
		before := w.Takeovers()
		for range 40 {
			for _, m := range all {
				var result error
				if m == w.Owner(daemontest.VIP) {
					result = errors.New("status 503")
				}
				m.Units.Respond(result)
			}
			time.Sleep(500 * time.Millisecond)
		}
		if moves := w.Takeovers() - before; moves < 2 || moves > 4 {
			t.Errorf("the address moved %d times in 20 s", moves)
		}
		for _, m := range all {
			if problems := m.Status().Problems; !verdict.MoveLoop.In(problems) {
				t.Errorf("%v does not name the loop: %+v", m, problems)
			}
		}
		owner := slices.Index(all, w.Owner(daemontest.VIP))
		all[owner].PowerOff()
		time.Sleep(500 * time.Millisecond)
		if got := w.Owner(daemontest.VIP); got != all[1-owner] {
			t.Errorf("%v owns after the owner's death", got)
		}
	})
}

func TestNoPlannedMoveGoesToADeadService(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
		all[1].Units.Set(haproxy, false)
		time.Sleep(time.Second)
		refused := func(_ api.Done, err error) {
			t.Helper()
			if !strings.Contains(fmt.Sprint(err), "service haproxy is down on "+all[1].Name) || w.Owner(daemontest.VIP) != all[0] {
				t.Errorf("got %v, and %v owns", err, w.Owner(daemontest.VIP))
			}
		}
		refused(daemontest.Call[api.Done](all[1], api.PathDrain, api.DrainRequest{Node: all[0].Name, Drained: true}))
		refused(daemontest.Call[api.Done](all[0], api.PathTransfer, api.TransferRequest{}))
		refused(daemontest.Call[api.Done](all[0], api.PathLeave, api.LeaveRequest{}))
		daemontest.Must[api.Done](all[0], api.PathDrain, api.DrainRequest{Node: all[0].Name, Drained: true, Force: true})
		w.AwaitOwner(daemontest.VIP, all[1])
	})
}

func TestNodeWithoutTheFileIsNoFullStandby(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(90, "virtual_routes {\n blackhole 10.9.0.0/16\n }"), "raft {\n}\n")
		st := all[1].Status()
		if !verdict.FileLacks.In(st.Problems[:min(len(st.Problems), 1)]) || !strings.Contains(st.Problems[0].Fix.String(), all[0].ConfigPath) {
			t.Errorf("the problems are %+v", st.Problems)
		}
		if got := w.Owner(daemontest.VIP); got != all[0] {
			t.Errorf("%v has preempted with the default priority", got)
		}
		powerOn := all[0].PowerOff()
		w.AwaitOwner(daemontest.VIP, all[1])
		powerOn()
		w.AwaitVoters(all...)
		_, err := all[1].Reload(daemontest.File(80)) // without the route, on purpose
		testutil.Must(t, err)
		w.AwaitHealthy(all...)
	})
}

func TestTrackedProxyDrainsByDefaultUnlessItHasCrashed(t *testing.T) {
	for _, crash := range testutil.Sample(false, true) {
		daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
			all := startServed(w, daemontest.File(150, tracks), daemontest.File(100, tracks))
			defer all[0].Connect(daemontest.VIP)()
			if crash {
				all[0].Units.Set(haproxy, false)
			} else {
				daemontest.Must[api.TransferResult](all[0], api.PathTransfer, api.TransferRequest{})
			}
			time.Sleep(5 * time.Second)
			if events := all[0].Events(); mentions(events, "reset") != crash {
				t.Errorf("crash is %v, and the events are %q", crash, events)
			}
		})
	}
}
