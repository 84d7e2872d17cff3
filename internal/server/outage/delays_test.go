package outage

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"testing"
	"time"
)

func TestDelayLastsFromTheTakeoverToItsEnd(t *testing.T) {
	// One character is 400 ms, with h while the owner reports a hook.
	for reports, want := range map[string]time.Duration{"h...": 0, ".hhhhhhhhh.": 4 * time.Second, "hh.......hh.": 800 * time.Millisecond, "hhhh": 0} {
		var l Log
		move := state.Move{To: "lb2", At: time.Now(), Reason: "drill"}
		last := takeover{Move: move, began: move.At}
		for i, report := range reports {
			lasting := map[rune][]cause.Delay{'h': {cause.Hooks}}[report]
			l.addDelays(last.observe(move.At.Add(time.Duration(i)*400*time.Millisecond), lasting))
		}
		if recorded := l.WithDelays(move); cause.Hooks.In(l.WithDelays(recorded).Reason) != want {
			t.Errorf("%s: got %q, want %v", reports, recorded.Reason, want)
		}
	}
}
