package hook

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestMasterWaitsForThePredecessorOnlyWhileItOwns(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0))
		b.predecessor = 3 * time.Second
		b.is(Backup, 1, time.Second)
		b.is(Master, 2, 5*time.Second)
		b.is(Master, 4, time.Second)
		b.is(Fault, 5, time.Second)
		b.is(Master, 6, time.Second)
		b.end()
		b.want("0s A backup", "4s A master", "7s A fault", "9s A stop")
	})
}

func TestReleasingLastsFromMasterToTheEndOfTheNextCommands(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(2*time.Second, 1))
		defer b.end()
		for i, step := range []struct {
			state State
			lasts time.Duration
			want  bool
		}{{Backup, time.Second, false}, {Master, 5 * time.Second, true}, {Backup, time.Second, true}, {Backup, time.Second, false}} {
			b.is(step.state, 1, step.lasts)
			if got := b.Releasing("default"); got != step.want || b.Releasing("other") {
				t.Errorf("step %d: releasing is %v", i, got)
			}
		}
	})
}

func TestStopWithoutNotifyStopReleasesNothing(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0), func(c *config.Config) { c.Instances[0].Hooks.Stop = nil })
		defer b.end()
		b.is(Master, 1, time.Second)
		b.stop()
		if synctest.Wait(); b.Releasing("default") {
			t.Error("the successor would wait")
		}
	})
}

func TestLongCommandIsEndedOnlyForANewerState(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(time.Hour, 0))
		defer b.end()
		b.is(Backup, 1, 30*time.Minute)
		b.is(Backup, 2, 90*time.Minute) // another owner is no new state
		b.is(Fault, 2, 5*time.Minute)
		b.is(Backup, 2, time.Second)
		b.is(Master, 3, 5*time.Minute)
		b.want("0s A backup", "2h0m0s A fault", "2h5m0s A backup", "2h6m0s A master")
	})
}

func TestRenamedInstanceRunsNoCommand(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(2*time.Second, 0), func(c *config.Config) {
			c.Instances = append(c.Instances, &config.Instance{Name: "B", Hooks: hooksOf("A")})
		})
		defer b.end()
		for _, name := range []string{"A", "B"} {
			b.set(Present{Subject: Subject{Instance, name}, State: Master, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}})
			time.Sleep(5 * time.Second)
		}
		b.set(Present{Subject: Subject{Instance, "B"}, State: Backup})
		b.want("0s A master", "10s A backup")
	})
}

func TestRenamedInstanceIsReportedUnderItsNewNameOnly(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 1), func(c *config.Config) {
			c.Instances = append(c.Instances, &config.Instance{Name: "B", Hooks: hooksOf("A")})
		})
		defer b.end()
		for _, name := range []string{"A", "B"} {
			b.set(Present{Subject: Subject{Instance, name}, State: Master, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}})
			time.Sleep(5 * time.Second)
		}
		if all := b.Transitions(); len(all) != 1 || all[0].Name != "B" || time.Since(all[0].Since) != 10*time.Second {
			t.Errorf("the transitions are %+v", all)
		}
		if failed := b.MasterHooks(); len(failed) != 1 || failed[0].Name != "B" {
			t.Errorf("the failed hooks are %+v", failed)
		}
		if previous := b.record.before(Subject{Instance, "B"}); previous != Master {
			t.Errorf("the next command gets the previous state %q", previous)
		}
	})
}
