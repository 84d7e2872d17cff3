package inplace_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// These tests restart whole daemons in virtual time. The world fails each of them if two machines ever answer.

func TestRestartOfTheOwnerMovesNothing(t *testing.T) {
	eachSite(t, []string{"default pair", "witness", "routed", "groups apart"}, func(s site) {
		timeout, moves := s.owner.Node().State().Heartbeat, s.moves()
		s.owner.Connect(dt.VIP)
		for range 3 { // the later ones come while the timeout falls
			s.restart(s.owner)
		}
		s.wantTimeout(timeout)
		time.Sleep(20 * time.Second)
		s.wantUntouched(s.Machines...)
		s.awaitAsBefore()
		restarts := slices.DeleteFunc(s.history(), func(m api.Move) bool { return !m.Restart || m.From != s.owner.Name })
		if len(restarts) < 3 || s.moves() != moves {
			s.t.Errorf("the history has %d restarts and %d other new entries, want 3 and none: %+v", len(restarts), s.moves()-moves, s.history())
		}
		if h := s.standby.Status().Cluster.Heartbeat; h.LongestPause != 0 || h.Restarting != "" {
			s.t.Errorf("status explains the timeout by %+v", h)
		}
	})
}

// The peer's group needs a long lease too. Under lan, a lease from the LAN would hide that it has none.
func TestRestartLetsNoGroupOfThePeerLapse(t *testing.T) {
	run(t, under("file:///register", twoGroups(150, 100), twoGroups(100, 150)), func(s site) {
		s.Net.SetUsualWeather(dt.Weather{Lost: 10}) // regular heartbeats are then too rare for a short lease
		for i := range 12 {
			m := s.Machines[i%2]
			s.leave(m)
			time.Sleep(time.Second)
			m.Start()
			time.Sleep(20*time.Second + time.Duration(i)*170*time.Millisecond)
		}
		s.wantUntouched(s.Machines...)
	})
}

func TestSoleNodeRestartsInPlace(t *testing.T) {
	run(t, of(file(100)), func(s site) {
		s.restart(s.owner)
		time.Sleep(10 * time.Second)
		s.wantUntouched(s.owner)
	})
}

// restartAll restarts the daemons as a playbook does, each one skew after the one before.
func (s site) restartAll(skew time.Duration, all ...*dt.Machine) {
	const tick = 10 * time.Millisecond
	down := make([]time.Duration, len(all))
	for now := time.Duration(0); now < 40*time.Second; now += tick {
		for i, m := range all {
			if now == time.Duration(i)*skew {
				m.BeginRestart()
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

func TestBothNodesRestartInTheSameSecond(t *testing.T) {
	for _, skew := range testutil.Sample[time.Duration](0, -500, -100, -10, 10, 50, 100, 200, 500) {
		t.Run(fmt.Sprint("standby after ", skew*time.Millisecond), func(t *testing.T) {
			eachSite(t, []string{"default pair", "three nodes", "groups apart"}, func(s site) {
				order := []*dt.Machine{s.owner, s.standby}
				if skew < 0 {
					slices.Reverse(order)
				}
				s.restartAll(skew.Abs()*time.Millisecond, order...)
				s.wantUntouched(s.owner)
				s.awaitAsBefore()
			})
		})
	}
}

func TestStandbyThatStopsWaitsForItsOwner(t *testing.T) {
	eachSite(t, []string{"default pair", "register"}, func(s site) {
		if s.Owner(second) == s.standby {
			return // its own addresses move
		}
		s.leave(s.owner)
		s.standby.Terminate()
		time.Sleep(2 * time.Second)
		if !s.standby.Running() {
			s.t.Error("the standby has stopped while its owner needs it")
		}
		s.owner.Start()
		testutil.Must(s.t, s.standby.Wait())
		time.Sleep(20 * time.Second)
		s.wantUntouched(s.owner)
	})
}

func TestStandbyWaitsNoLongerThanTheLease(t *testing.T) {
	run(t, pair, func(s site) {
		s.leave(s.owner)
		s.standby.Terminate()
		time.Sleep(inplace.Timeout + time.Second)
		if events := s.standby.Events(); !slices.Contains(events, "systemd stopping") {
			t.Errorf("the standby still waits, after %q", events)
		}
	})
}

func TestServiceRestartStraightAfterwardsDrains(t *testing.T) {
	const drains = "drain_connections 20"
	for _, ownership := range []string{"together", "separate"} {
		for _, after := range testutil.Sample(0, time.Second, 3*time.Second, 7*time.Second) {
			t.Run(fmt.Sprint(ownership, " after ", after), func(t *testing.T) {
				raft := "raft {\n ownership " + ownership + "\n}\n"
				serviceRestartDrains(t, after, raft+file(150, tracks, drains), raft+file(100, tracks, drains))
			})
		}
	}
}

func serviceRestartDrains(t *testing.T, after time.Duration, files ...string) {
	build := func(_ *testing.T, w *dt.World) {
		for _, m := range w.Start(files...) {
			m.Units.Set(haproxy, true)
		}
	}
	run(t, build, func(s site) {
		s.owner.Connect(dt.VIP)
		s.owner.Units.SlowDown(time.Second / 2) // the stop may begin before the next process has set its tracking up
		s.restart(s.owner)
		time.Sleep(after)
		s.owner.Units.BeginStop(haproxy)
		s.wantDrainingStop()
	})
}

// wantDrainingStop fails unless the stop of the owner's service waits, first for a hand-over, and then for its connection.
func (s site) wantDrainingStop() {
	s.t.Helper()
	// Start returns before the daemon opens its control socket.
	for range 1000 {
		if _, err := dt.Call[api.ServiceStop](s.owner, api.PathServiceStop, api.ServiceStopRequest{Service: "untracked"}); !errors.Is(err, api.ErrNoDaemon) {
			break
		}
		time.Sleep(time.Millisecond)
	}
	for range 300 {
		stop := dt.Must[api.ServiceStop](s.owner, api.PathServiceStop, api.ServiceStopRequest{Service: haproxy})
		if !stop.Moving && !stop.Draining {
			s.t.Fatalf("the service may stop while %v owns and a connection is open", s.Owner(dt.VIP))
		}
		time.Sleep(10 * time.Millisecond)
	}
	if got, gap := s.Owner(dt.VIP), s.LongestGap(); got != s.standby || gap > dt.Heartbeat {
		s.t.Errorf("%v owns after a gap of %v, want a hand-over", got, gap)
	}
}

// The next process answers before it has a report of its peer, and so before it knows a successor.
func TestServiceStopDuringTheStartDrains(t *testing.T) {
	const drains = "drain_connections 20"
	build := func(_ *testing.T, w *dt.World) {
		for _, m := range w.Start(file(150, tracks, drains), file(100, tracks, drains)) {
			m.Units.Set(haproxy, true)
		}
	}
	t.Run("the marker goes afterwards", func(t *testing.T) {
		run(t, build, func(s site) {
			s.owner.Connect(dt.VIP)
			s.leave(s.owner)
			s.owner.Start()
			s.owner.Units.BeginStop(haproxy)
			s.wantDrainingStop()
		})
	})
	t.Run("the marker has gone, and systemd is slow", func(t *testing.T) {
		run(t, build, func(s site) {
			s.owner.Connect(dt.VIP)
			s.leave(s.owner)
			s.owner.Units.AnswerAfter(time.Second)
			s.owner.Units.BeginStop(haproxy)
			s.owner.Start()
			s.wantDrainingStop()
		})
	})
}

// With a master hook under routed, a restart of the service moves nothing for 2 s. A wait would use up that time.
func TestRoutedServiceRestartDuringTheStartDoesNotWait(t *testing.T) {
	run(t, hosted, func(s site) {
		for _, m := range s.Machines {
			m.Units.Set(haproxy, true)
		}
		dt.Must[api.Done](s.owner, api.PathTrack, api.TrackRequest{Service: haproxy, Tracked: true})
		time.Sleep(20 * time.Second)
		s.leave(s.owner)
		s.standby.PowerOff() // the next process then goes on waiting for a successor
		s.owner.Start()
		time.Sleep(500 * time.Millisecond)
		s.owner.Units.BeginRestart(haproxy)
		if stop := dt.Must[api.ServiceStop](s.owner, api.PathServiceStop, api.ServiceStopRequest{Service: haproxy}); stop != (api.ServiceStop{}) {
			t.Errorf("the restart waits for %+v, want no wait", stop)
		}
	})
}

func TestStopStraightAfterwardsHandsOver(t *testing.T) {
	eachSite(t, []string{"default pair"}, func(s site) {
		if s.Owner(dt.VIP) == nil {
			return // the provider selects the machine
		}
		s.restart(s.owner)
		s.owner.Stop()
		if got, gap := s.Owner(dt.VIP), s.LongestGap(); got != s.standby || gap > dt.Heartbeat {
			s.t.Errorf("%v owns after a gap of %v, want a hand-over", got, gap)
		}
		if events := s.owner.Events(); !slices.ContainsFunc(events, func(e string) bool { return strings.HasPrefix(e, "delete route") }) {
			s.t.Errorf("the route has stayed: %q", events)
		}
	})
}

func TestFaultsInTheWindow(t *testing.T) {
	const longest = 6500 * time.Millisecond
	faults := map[string]func(site) (survivor *dt.Machine){
		"the daemon never starts": func(s site) *dt.Machine { return s.standby },
		"the owner loses power":   func(s site) *dt.Machine { s.owner.PowerOff(); return s.standby },
		"the owner loses power after its start": func(s site) *dt.Machine {
			s.owner.Start()
			s.owner.AwaitReady()
			s.owner.PowerOff()
			return s.standby
		},
		"the next process is killed": func(s site) *dt.Machine {
			s.owner.Start()
			s.owner.Kill()
			return s.standby
		},
		"the owner is cut off":    func(s site) *dt.Machine { s.owner.Isolate(); s.owner.Start(); return s.standby },
		"the standby loses power": func(s site) *dt.Machine { s.standby.PowerOff(); s.owner.Start(); return s.owner },
		"the standby is killed and starts": func(s site) *dt.Machine {
			s.standby.Kill()
			s.standby.Start()
			s.owner.Start()
			return s.owner
		},
		"the daemons are split": func(s site) *dt.Machine { s.owner.CutFrom(s.standby); s.owner.Start(); return s.owner },
		"the daemon starts late": func(s site) *dt.Machine {
			time.Sleep(inplace.Timeout + time.Second)
			s.owner.Start()
			return s.owner
		},
		"the file changes in between": func(s site) *dt.Machine {
			s.owner.WriteConfig(file(160))
			s.owner.Start()
			return s.owner
		},
	}
	for _, name := range testutil.Sample("default pair", "register", "witness", "three nodes") {
		for fault, inject := range faults {
			t.Run(name+"/"+fault, func(t *testing.T) {
				run(t, sites[name], func(s site) {
					s.leave(s.owner)
					want := inject(s)
					time.Sleep(20 * time.Second)
					gap := s.LongestGap()
					t.Logf("the gap is %v", gap)
					if got := s.Owner(dt.VIP); got == nil || got != want && fault != "the daemons are split" || gap > longest {
						t.Errorf("%v owns after a gap of %v, want %v within %v", got, gap, want, longest)
					}
				})
			})
		}
	}
}

func TestServiceThatDiesInTheWindowMovesTheAddressAtOnce(t *testing.T) {
	build := func(_ *testing.T, w *dt.World) {
		for _, m := range w.Start(file(150, tracks), file(100, tracks)) {
			m.Units.Set(haproxy, true)
		}
	}
	run(t, build, func(s site) {
		s.leave(s.owner)
		s.owner.Units.Set(haproxy, false)
		s.owner.Start()
		time.Sleep(2 * time.Second)
		if got := s.Owner(dt.VIP); got != s.standby {
			t.Errorf("%v owns, want the standby before the long lease ends", got)
		}
	})
}

func TestServiceThatStopsDuringThePreparationIsHandedOver(t *testing.T) {
	build := func(_ *testing.T, w *dt.World) {
		for _, m := range w.Start(file(150, tracks), file(100, tracks)) {
			m.Units.Set(haproxy, true)
		}
	}
	run(t, build, func(s site) {
		s.standby.Units.Set(haproxy, false) // so that the policy cannot act at once
		time.Sleep(time.Second)
		s.owner.Units.BeginStop(haproxy)
		if s.owner.BeginRestart(); s.owner.AwaitExit() {
			t.Error("the daemon has left the addresses with a service that stops")
		}
	})
}

func TestTimeoutReturnsWithTheNodeThatDidNotFinishItsRestart(t *testing.T) {
	run(t, pair, func(s site) {
		timeout := s.owner.Node().State().Heartbeat
		s.leave(s.owner)
		time.Sleep(time.Minute)
		if c := s.standby.Status().Cluster; c.HeartbeatTimeout != inplace.Timeout.Seconds() || c.Heartbeat.Restarting != s.owner.Name {
			t.Errorf("status has a timeout of %v s, and explains it by %+v", c.HeartbeatTimeout, c.Heartbeat)
		}
		s.Hosting.Requests()
		s.owner.Start()
		s.wantTimeout(timeout)
		s.AwaitOwner(dt.VIP, s.owner)
		time.Sleep(time.Second)
		if !slices.ContainsFunc(s.Hosting.Requests(), func(r dt.Request) bool { return r.From == s.owner }) {
			t.Error("the node has run no hook after its peer had owned")
		}
	})
}

func TestRestartIsOrdinaryWhereItCannotBeInPlace(t *testing.T) {
	for why, prepare := range map[string]func(site){
		"n2 does not respond": func(s site) { s.standby.PowerOff(); time.Sleep(100 * time.Millisecond) },
		"an older program":    func(s site) { s.owner.NotInPlace = "an older program" },
		"shared disk /srv":    func(s site) { s.owner.Disks.Set("/srv", true) },
		"a hook is running": func(s site) {
			s.Hosting.SetHabit(dt.HookHabit{Takes: time.Minute})
			_, err := s.owner.Reload(file(150, dt.MoveHook))
			testutil.Must(s.t, err)
			time.Sleep(time.Second)
		},
		"hook_wait":           func(s site) { s.owner.WriteConfig("raft {\n hook_wait 5\n}\n" + file(150)) },
		"lowers the priority": func(s site) { s.owner.WriteConfig(file(120)) },
		"raftvip.conf:1":      func(s site) { s.owner.WriteConfig("vrrp_instance {\n") },
		"guard:":              func(s site) { s.owner.WriteConfig("raft {\n guard nft\n}\n" + file(150)) },
	} {
		t.Run(why, func(t *testing.T) {
			log := new(logBuffer)
			build := func(t *testing.T, w *dt.World) {
				owner, standby := w.Add(file(150)), w.Add(file(100))
				owner.Log = log // a running daemon reads this field without a lock
				owner.Init()
				owner.Start()
				w.AwaitVoters(owner)
				testutil.Must(t, standby.Join(owner, dt.JoinOptions{}))
				standby.Start()
				w.AwaitVoters(owner, standby)
			}
			run(t, build, func(s site) {
				prepare(s)
				s.owner.BeginRestart()
				if s.owner.AwaitExit() {
					t.Error("the restart was in place")
				}
				_, reason, _ := strings.Cut(log.String(), "this restart hands the addresses over")
				if reason, _, _ = strings.Cut(reason, "\n"); !strings.Contains(reason, why) || strings.Contains(log.String(), "to=5s") {
					t.Errorf("the log gives the reason %q, or the timeout was raised:\n%s", reason, log)
				}
			})
		})
	}
}

func TestFailedHookIsStillReportedAfterARestart(t *testing.T) {
	build := func(t *testing.T, w *dt.World) {
		w.Hosting.SetHabit(dt.HookHabit{Fails: true})
		pair(t, w)
	}
	run(t, build, func(s site) {
		before := s.standby.Status().Health
		s.restart(s.owner)
		time.Sleep(10 * time.Second)
		if after := s.standby.Status().Health; after.State == api.Healthy || after.Reason != before.Reason {
			t.Errorf("status says %+v, and said %+v", after, before)
		}
	})
}

func TestRestartRepeatsOnlyAFailedHook(t *testing.T) {
	build := func(t *testing.T, w *dt.World) {
		w.Hosting.SetHabit(dt.HookHabit{Fails: true})
		pair(t, w)
	}
	run(t, build, func(s site) {
		s.Hosting.SetHabit(dt.HookHabit{}) // the operator has repaired it
		s.restart(s.owner)
		time.Sleep(10 * time.Second)
		if got, h := s.Hosting.Requests(), s.owner.Status().Health; len(got) != 1 || strings.Contains(h.Reason, "exited") {
			t.Errorf("the hooks have asked %v, and status says %q; want one request of the owner", got, h.Reason)
		}
		s.restart(s.owner)
		time.Sleep(10 * time.Second)
		s.wantUntouched(s.Machines...)
	})
}

// The standby has owned in a split, and its slow hook takes the clients away between the owner's two processes.
func TestRoutedOwnerRepeatsItsHookIfThePeerAsksDuringTheRestart(t *testing.T) {
	run(t, hosted, func(s site) {
		arrives := make(chan struct{})
		s.Hosting.SetHabit(dt.HookHabit{Awaits: arrives})
		heal := s.owner.CutFrom(s.standby)
		time.Sleep(10 * time.Second)
		s.Hosting.SetHabit(dt.HookHabit{})
		heal()
		time.Sleep(7 * time.Second)
		s.ForgetOverlaps()
		s.leave(s.owner)
		s.Hosting.Assign("WEB", s.owner)
		close(arrives)
		s.Await(inplace.LeastLease, func() error {
			if s.Hosting.Holder("WEB") != s.standby {
				return errors.New("the standby's hook has not ended")
			}
			return nil
		})
		s.owner.Start()
		time.Sleep(time.Minute)
		if s.Owner(dt.VIP) != s.owner || s.Hosting.Holder("WEB") != s.owner {
			t.Errorf("%v owns, and the provider delivers to %v", s.Owner(dt.VIP), s.Hosting.Holder("WEB"))
		}
	})
}

func TestDiskOfTheMachineAllowsEachRestartInPlace(t *testing.T) {
	build := func(t *testing.T, w *dt.World) {
		all := w.Start(file(100), file(100))
		all[0].Disks.Set("/backup", true)
		for _, to := range []*dt.Machine{all[1], all[0]} {
			time.Sleep(5 * time.Second)
			dt.Must[api.TransferResult](to, api.PathTransfer, api.TransferRequest{Node: to.Name})
		}
	}
	run(t, build, func(s site) {
		s.restart(s.owner)
		s.restart(s.owner)
	})
}

func TestStopAndRestartOfAStandbyAreOrdinary(t *testing.T) {
	run(t, pair, func(s site) {
		if s.standby.Restart() || len(s.Hosting.Requests()) == 0 {
			t.Error("the standby has restarted in place, or has run no hook")
		}
		time.Sleep(5 * time.Second)
		s.owner.Terminate()
		if s.owner.AwaitExit() || s.Owner(dt.VIP) != s.standby {
			t.Errorf("%v owns after a stop, want the standby", s.Owner(dt.VIP))
		}
	})
}

func TestLowerPriorityAndARestartMoveTheAddress(t *testing.T) {
	run(t, of(file(150, "nopreempt"), file(100, "nopreempt")), func(s site) {
		s.owner.WriteConfig(file(50, "nopreempt"))
		s.owner.Restart()
		time.Sleep(20 * time.Second)
		if got := s.Owner(dt.VIP); got != s.standby {
			t.Errorf("%v owns, want the standby", got)
		}
	})
}

func TestEditedFileTakesEffectWithoutAMove(t *testing.T) {
	run(t, pair, func(s site) {
		s.owner.WriteConfig(file(150, "virtual_ipaddress_excluded {", second.String()+"/24", "}"))
		s.restart(s.owner)
		time.Sleep(10 * time.Second)
		if s.Owner(second) != s.owner || s.LongestGap() != 0 || len(s.Hosting.Requests()) > 0 {
			t.Errorf("%v has the new address, or the old one was silent, or a hook has run", s.Owner(second))
		}
	})
}

func TestRestartKeepsAManualTransferAndIgnoresOldStates(t *testing.T) {
	run(t, of(file(100), file(150)), func(s site) {
		// A starting process replays the drain.
		for _, drained := range []bool{true, false} {
			dt.Must[any](s.standby, api.PathDrain, api.DrainRequest{Node: s.owner.Name, Drained: drained})
			time.Sleep(2 * time.Second)
		}
		dt.Must[api.TransferResult](s.standby, api.PathTransfer, api.TransferRequest{Node: s.owner.Name})
		time.Sleep(5 * time.Second)
		s.forget()
		s.restart(s.owner)
		time.Sleep(time.Minute)
		s.wantUntouched(s.Machines...)
	})
}

// The leader of the default group assigns the address to another group while the node that carries it restarts.
func TestCarriedAddressChangesItsGroupOnlyWhenItIsSilent(t *testing.T) {
	files := []string{twoGroups(100, 150), twoGroups(150, 100), twoGroups(90, 90)}
	run(t, of(files...), func(s site) {
		carrier := s.Owner(dt.VIP)
		other := s.Machines[slices.IndexFunc(s.Machines, func(m *dt.Machine) bool { return m != carrier })]
		if carrier.Node().Group(state.DefaultGroup).Status().Leading {
			t.Fatalf("%v also leads the default group", carrier)
		}
		s.leave(carrier)
		third := netip.MustParseAddr("192.0.2.102")
		moved := strings.NewReplacer(dt.VIP.String(), third.String(), second.String()+"/24", second.String()+"/24\n"+dt.VIP.String()+"/24")
		other.WriteConfig(moved.Replace(files[0]))
		dt.Must[api.ReloadResult](other, api.PathReload, api.ReloadRequest{Force: true})
		carrier.Start()
		s.AwaitOwner(dt.VIP, s.Owner(second))
		s.AwaitOwner(third, carrier)
		if events := carrier.Events(); !slices.Contains(events, "delete "+dt.VIP.String()) {
			t.Errorf("the address has stayed in the kernel: %q", events)
		}
	})
}
