package cli_test

import (
	"strings"
	"testing"
	"time"

	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestDrainWaitsForTheMasterHookOfARoutedPair(t *testing.T) {
	for name, tt := range map[string]struct {
		habit dt.HookHabit
		says  string
	}{
		"a slow provider": {dt.HookHabit{Takes: 75 * time.Second}, ""},
		"an endless hook": {dt.HookHabit{Endless: true}, "notify_master of WEB has not ended on n2"},
		"a failure":       {dt.HookHabit{Fails: true}, "notify_master of WEB exited with status 1 on n2"},
	} {
		t.Run(name, func(t *testing.T) {
			operate(t, func(o operator) {
				o.Hosting = new(dt.Hosting)
				all := o.Start(dt.File(150, dt.MoveHook), dt.File(100, dt.MoveHook))
				o.run(all[0], "tiebreak set routed")
				time.Sleep(time.Minute)
				o.Hosting.SetHabit(tt.habit)
				got := try(all[0], "drain --wait")
				switch {
				case tt.says == "":
					o.must(got.is(0))
					o.must(containsAll(got.stderr, "notify_master of WEB has not ended on n2; waiting for at most"))
					if holder := o.Hosting.Holder("WEB"); holder != all[1] {
						t.Errorf("after the drain, the provider delivers to %v", holder)
					}
				case got.code == 0 || !strings.Contains(got.stderr, "n1 is drained, but clients may still reach it: "+tt.says):
					t.Errorf("drain --wait = %+v, want the error %q", got, tt.says)
				}
			})
		})
	}
}
