package tiebreak_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const promotes, demotes = `notify_master "/bin/true promote"`, `notify_backup "/bin/true demote"`

// A promotion records when the master hook last ran.
type promotion struct{ at atomic.Pointer[time.Time] }

func (p *promotion) Run(_ context.Context, c script.Command) script.Result {
	if slices.Contains(c.Argv, "promote") {
		p.at.Store(new(time.Now()))
	}
	return script.Result{Exited: true}
}

// withHooks is inCloud with simulated hooks. It passes those of b.
func withHooks(t *testing.T, file string, test func(cloudPair, *promotion)) {
	withHooksOfBoth(t, file, new(promotion), test)
}

func withHooksOfBoth(t *testing.T, file string, ofA reporting.HookRunner, test func(cloudPair, *promotion)) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		w.Loopbacks = true
		p, ofB := cloudPair{w, t, w.Add(file), w.Add(file)}, new(promotion)
		p.a.RunHook, p.b.RunHook = ofA, ofB
		p.a.Init()
		p.a.Start()
		w.AwaitVoters(p.a)
		if err := p.b.Join(p.a, daemontest.JoinOptions{}); err != nil {
			t.Fatal(err)
		}
		p.b.Start()
		w.AwaitVoters(p.a, p.b)
		time.Sleep(5 * time.Second)
		p.set(state.SetCommand{Cloud: new("aws")})
		time.Sleep(20 * time.Second)
		w.Cloud.Counts()
		test(p, ofB)
	})
}

func TestMasterHookWaitsForTheProviderOnlyAfterAStop(t *testing.T) {
	const timeout, soon = 15 * time.Second, 1500 * time.Millisecond // that of AWS; the stop's own wait and the hand-over
	stop, file := func(p cloudPair) { p.a.Terminate() }, daemontest.File(100, promotes, demotes)
	for name, c := range map[string]struct {
		file  string
		event func(cloudPair)
		waits time.Duration
	}{
		"a stop":               {file, stop, daemontest.CloudDelay},
		"with notify_stop":     {daemontest.File(100, promotes, `notify_stop "/bin/true demote"`), stop, daemontest.CloudDelay},
		"a slow provider":      {file, func(p cloudPair) { p.Cloud.SlowDown(time.Minute); stop(p) }, timeout},
		"a longer timeout":     {"cloud aws {\n driver aws\n timeout 40\n}\n" + file, func(p cloudPair) { p.Cloud.SlowDown(18 * time.Second); stop(p) }, 18 * time.Second},
		"hook_wait 0":          {"raft {\n hook_wait 0\n}\n" + file, stop, 0},
		"a silenced old owner": {"cloud aws {\n driver aws\n fencing fast\n}\n" + file, stop, 0},
		"a transfer":           {file, func(p cloudPair) { p.beginTransfer(p.a) }, 0},
		"a power loss":         {daemontest.File(100, promotes), func(p cloudPair) { p.a.PowerOff() }, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withHooks(t, c.file, func(p cloudPair, ofB *promotion) {
				began := time.Now()
				c.event(p)
				time.Sleep(time.Minute + timeout)
				at := ofB.at.Load()
				if at == nil {
					p.t.Fatal("the master hook has not run")
				}
				if took := at.Sub(began); took < c.waits-100*time.Millisecond || took > c.waits+soon {
					p.t.Errorf("the master hook began after %v, want about %v", took, c.waits)
				}
			})
		})
	}
}

func TestCloudPairOutwaitsNoCrashOfADatabase(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		hooks   []string
		moves   int
	}{
		"a database":             {"redis", []string{promotes, demotes}, 1},
		"one script for both":    {"redis", []string{`notify "/bin/true"`}, 1},
		"a proxy":                {"haproxy", []string{promotes, demotes}, 0},
		"a hook that only mails": {"redis", []string{promotes}, 0},
		"no hook":                {"redis", nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withHooks(t, daemontest.File(100, c.hooks...), func(p cloudPair, _ *promotion) {
				p.track(c.service)
				p.a.Units.Kill(c.service)
				for _, runs := range []bool{false, true} {
					time.Sleep(30 * time.Millisecond)
					p.a.Units.Set(c.service, runs)
				}
				p.ends(30*time.Second, p.Machines[c.moves], c.moves)
			})
		})
	}
}

// A demotion is a backup hook that fails with a status while the database is down.
type demotion struct {
	status, runs atomic.Int32
	succeeded    atomic.Bool
}

func (d *demotion) Run(_ context.Context, c script.Command) script.Result {
	if !slices.Contains(c.Argv, "demote") {
		return script.Result{Exited: true}
	}
	status := int(d.status.Load())
	d.runs.Add(1)
	d.succeeded.Store(status == 0)
	return script.Result{Exited: true, Status: status}
}

func TestCloudPairDemotesADatabaseWhenItReturns(t *testing.T) {
	for _, c := range []struct{ whileDown, whileUp, runs int32 }{{1, 0, 2}, {75, 0, -1}, {0, 0, 2}, {1, 1, 2}} {
		t.Run(fmt.Sprintf("status %d and then %d", c.whileDown, c.whileUp), func(t *testing.T) {
			hook := new(demotion)
			withHooksOfBoth(t, daemontest.File(100, promotes, demotes), hook, func(p cloudPair, _ *promotion) {
				p.track("redis")
				hook.runs.Store(0)
				for range 2 { // the second crash is that of a standby
					hook.status.Store(c.whileDown)
					p.a.Units.Kill("redis")
					p.a.Units.Set("redis", false)
					time.Sleep(300 * time.Millisecond)
					hook.status.Store(c.whileUp)
					p.a.Units.Set("redis", true)
					time.Sleep(50 * time.Millisecond)
					if got, want := hook.succeeded.Load(), c.whileUp == 0; got != want {
						p.t.Errorf("the database is demoted: %t, want %t", got, want)
					}
				}
				if runs := hook.runs.Load(); c.runs >= 0 && runs != c.runs {
					p.t.Errorf("the backup hook ran %d times, want %d", runs, c.runs)
				}
			})
		})
	}
}

// A slowDemotion is a backup hook that takes a second.
type slowDemotion struct{}

func (slowDemotion) Run(_ context.Context, c script.Command) script.Result {
	if slices.Contains(c.Argv, "demote") {
		time.Sleep(time.Second)
	}
	return script.Result{Exited: true}
}

func TestCloudNodeIsSilentUntilItsCrashedDatabaseIsDemoted(t *testing.T) {
	crash := func(p cloudPair, service string) { p.a.Units.Kill(service); p.a.Units.Fail(service) }
	alone := func(p cloudPair, service string) { p.b.PowerOff(); time.Sleep(10 * time.Second); crash(p, service) }
	loop := func(p cloudPair, service string) {
		crash(p, service)
		time.Sleep(time.Second)
		p.a.Units.Set(service, true)
		time.Sleep(3 * time.Second)
		crash(p, service)
	}
	besideProxy := func(p cloudPair, service string) { p.track("nginx"); crash(p, service) }
	afterAnUpgrade := func(p cloudPair, service string) {
		p.track("nginx")
		p.track("redis")
		crash(p, "redis")
		time.Sleep(time.Second)
		p.a.Units.Set("redis", true)
		time.Sleep(time.Minute)
		p.beginTransfer(p.b)
		time.Sleep(time.Minute)
		crash(p, service)
	}
	beforeAStart := func(p cloudPair, service string) {
		crash(p, service)
		time.Sleep(time.Minute)
		p.a.Terminate()
		time.Sleep(time.Minute)
		p.a.Start()
	}
	both, never := []string{promotes, demotes}, [3]bool{}
	for name, c := range map[string]struct {
		service string
		hooks   []string
		event   func(cloudPair, string)
		down    time.Duration
		silent  [3]bool // before the return, during the hook's second run, and afterwards
	}{
		"a database":             {"redis", both, crash, 2 * time.Second, [3]bool{true, true, false}},
		"a backend's crash loop": {"php-fpm", both, loop, 2 * time.Second, never},
		"a database's loop":      {"redis", both, loop, 2 * time.Second, [3]bool{true, true, true}},
		"long after that loop":   {"redis", both, loop, time.Minute, never},
		"beside a proxy":         {"php-fpm", both, besideProxy, 2 * time.Second, never},
		"a database and a proxy": {"postgresql@15-main", both, besideProxy, 2 * time.Second, [3]bool{true, true, false}},
		"a healthy database":     {"php-fpm", both, afterAnUpgrade, 2 * time.Second, never},
		"an old failure":         {"redis", both, beforeAStart, 2 * time.Second, never},
		"a late return":          {"redis", both, crash, 30 * time.Second, never},
		"a proxy":                {"haproxy", both, crash, 10 * time.Second, never},
		"a hook that only mails": {"redis", []string{promotes}, crash, 10 * time.Second, never},
		"no successor":           {"redis", both, alone, 2 * time.Second, never},
		"a transfer":             {"redis", both, func(p cloudPair, _ string) { p.beginTransfer(p.a) }, 500 * time.Millisecond, never},
	} {
		t.Run(name, func(t *testing.T) {
			withHooksOfBoth(t, daemontest.File(100, c.hooks...), slowDemotion{}, func(p cloudPair, _ *promotion) {
				p.track(c.service)
				c.event(p, c.service)
				var got [3]bool
				for i, pause := range []time.Duration{c.down, 900 * time.Millisecond, 150 * time.Millisecond} {
					time.Sleep(pause)
					got[i] = p.a.Fences(daemontest.VIP)
					p.a.Units.Set(c.service, true)
				}
				if got != c.silent {
					p.t.Errorf("the previous owner is silent: %v, want %v", got, c.silent)
				}
			})
		})
	}
}

func TestCloudNodeDoesNotFenceATranslatedAddress(t *testing.T) {
	for way, want := range map[string]bool{"elastic_ip": false, "private_ip": true} {
		t.Run(way, func(t *testing.T) {
			withHooks(t, daemontest.File(100, promotes, demotes), func(p cloudPair, _ *promotion) {
				p.set(state.SetCommand{Cloud: new("aws " + way)})
				p.track("redis")
				p.a.Units.Kill("redis")
				p.a.Units.Fail("redis")
				time.Sleep(2 * time.Second)
				if got := p.a.Fences(daemontest.VIP); got != want {
					p.t.Errorf("the previous owner fences the address, and logs a silence: %v, want %v", got, want)
				}
			})
		})
	}
}

func TestCloudNodeRunsItsBackupHookOnceAtABoot(t *testing.T) {
	hook := new(demotion)
	withHooksOfBoth(t, daemontest.File(100, promotes, demotes), hook, func(p cloudPair, _ *promotion) {
		p.track("redis")
		p.a.PowerOff()
		p.a.Units.Set("redis", false)
		time.Sleep(time.Minute)
		hook.runs.Store(0)
		p.a.Start()
		time.Sleep(8 * time.Second)
		p.a.Units.Set("redis", true)
		time.Sleep(5 * time.Second)
		if runs := hook.runs.Load(); runs != 1 {
			p.t.Errorf("the backup hook ran %d times, want once", runs)
		}
	})
}

// falseLastLine is a demotion beside a notify script that always fails.
type falseLastLine struct{ demotion }

func (h *falseLastLine) Run(ctx context.Context, c script.Command) script.Result {
	if slices.Contains(c.Argv, "mail") {
		return script.Result{Exited: true, Status: 1}
	}
	return h.demotion.Run(ctx, c)
}

// A demotion may stop the service, or copy the whole database.
func TestCloudPairRepeatsNoDemotionThatHasSucceeded(t *testing.T) {
	hook := new(falseLastLine)
	withHooksOfBoth(t, daemontest.File(100, promotes, demotes, `notify "/bin/true mail"`), hook, func(p cloudPair, _ *promotion) {
		p.track("redis")
		hook.runs.Store(0)
		for _, runs := range []bool{false, true} {
			p.a.Units.Set("redis", runs)
			time.Sleep(30 * time.Second)
		}
		if runs := hook.runs.Load(); runs != 1 {
			p.t.Errorf("the backup hook ran %d times, want once", runs)
		}
	})
}

func TestCloudPairRepeatsNoDemotionOfAProxyOrInAPlannedMove(t *testing.T) {
	for service, leave := range map[string]func(cloudPair){
		"haproxy": func(p cloudPair) { p.a.Units.Set("haproxy", false); time.Sleep(5 * time.Second) },
		"redis":   func(p cloudPair) { p.beginTransfer(p.a); time.Sleep(time.Second) },
	} {
		t.Run(service, func(t *testing.T) {
			hook := new(demotion)
			withHooksOfBoth(t, daemontest.File(100, promotes, demotes), hook, func(p cloudPair, _ *promotion) {
				p.track(service)
				hook.runs.Store(0)
				leave(p)
				for _, runs := range []bool{false, true} { // as if the hook had restarted it
					p.a.Units.Set(service, runs)
					time.Sleep(time.Second)
				}
				if runs := hook.runs.Load(); runs != 1 {
					p.t.Errorf("the backup hook ran %d times, want once", runs)
				}
			})
		})
	}
}
