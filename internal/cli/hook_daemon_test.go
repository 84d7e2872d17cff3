package cli_test

import (
	"testing"
	"time"

	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestHookRunRepeatsAFailedMasterHookAndMovesNothing(t *testing.T) {
	operate(t, func(o operator) {
		o.Hosting = new(dt.Hosting)
		o.Hosting.SetHabit(dt.HookHabit{Fails: true})
		all := o.Start(dt.File(150, dt.MoveHook), dt.File(100, dt.MoveHook))
		time.Sleep(time.Minute)
		owner, history := all[0], try(all[0], "history").stdout
		o.must(containsAll(try(owner, "status").stdout, "degraded", "raftvip hook run"))

		failed := try(owner, "hook run")
		o.must(failed.is(1))
		o.must(containsAll(failed.stdout, "notify_master of WEB (MASTER) exited with status 1"))

		o.Hosting.SetHabit(dt.HookHabit{Takes: 75 * time.Second})
		cured := try(owner, "hook run WEB")
		o.must(cured.is(0))
		o.must(containsAll(cured.stdout, "notify_master of WEB (MASTER) ", "in 1m15s"))
		o.must(containsAll(cured.stderr, "still waiting"))
		if holder := o.Hosting.Holder("WEB"); holder != owner {
			t.Errorf("the provider delivers to %v", holder)
		}
		time.Sleep(2 * time.Second)
		o.must(try(owner, "status").is(0))

		o.must(containsAll(try(all[1], "hook run").stdout, "no command has run"))
		o.must(containsAll(try(all[1], "hook run --json").stdout, `"hooks": []`))
		o.must(containsAll(try(owner, "hook run DB").stderr, "no instance or sync group named DB"))
		if now := try(owner, "history").stdout; now != history {
			t.Errorf("history has changed from\n%s\nto\n%s", history, now)
		}
	})
}
