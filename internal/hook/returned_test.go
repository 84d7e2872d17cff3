package hook

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/script"
)

func TestCommandsThatAReturningServiceRepeats(t *testing.T) {
	entered := time.Unix(1000, 0)
	before, both := entered.Add(-time.Millisecond), []string{"notify_backup", "notify"}
	for name, c := range map[string]struct {
		down         time.Time
		returns      time.Duration
		failed, want []string
	}{
		"a crash":               {down: before, returns: time.Second, want: both},
		"a proxy":               {returns: time.Second},
		"a restart by the hook": {down: entered.Add(time.Millisecond), returns: time.Second},
		"an operator's start":   {down: before, returns: policy.RestartWithin},
		"a failure":             {down: before, returns: time.Hour, failed: both[:1], want: both[:1]},
	} {
		p := progress{entered: entered, complete: true, failures: make(map[string]script.Result)}
		for _, keyword := range c.failed {
			p.failures[keyword] = script.Result{}
		}
		p.request(c.down, entered.Add(c.returns))
		if got := p.take([]call{newCall(&config.Hook{Keyword: both[0]}), newCall(&config.Hook{Keyword: both[1]})}); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q run again, want %q", name, got, c.want)
		}
	}
}
