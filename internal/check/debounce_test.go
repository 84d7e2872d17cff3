package check

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/check/checktest"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// TestLinkChangesCountAfterTheirDelay: what is heard of eth0 at each second, + up, - down, . missing, and what
// counts.
func TestLinkChangesCountAfterTheirDelay(t *testing.T) {
	tests := []struct {
		name        string
		down, up    time.Duration // in seconds
		heard, want string
	}{
		{"no delay", 0, 0, "+-+.+", "+-+.+"},
		{"the first state counts at once", 5, 5, "-", "-"},
		{"down", 2, 0, "+-+---+", "+++++-+"},
		{"up", 0, 2, "+-++-++++", "+------++"},
		{"missing at once", 5, 0, "+..", "+.."},
		{"new: down until it is up for long enough", 0, 2, "..+++", "..--+"},
	}
	for _, tt := range tests {
		var d debouncer
		now, got := time.Unix(1000, 0), ""
		delays := []config.InterfaceDelay{{Name: "eth9", Down: time.Hour, Up: time.Hour}, {Name: "eth0", Down: tt.down * time.Second, Up: tt.up * time.Second}}
		for _, state := range tt.heard {
			heard := map[string]bool{"eth0": state == '+'}
			if state == '.' {
				heard = map[string]bool{}
			}
			d.record(heard)
			counts, _ := d.settle(now, delays)
			switch up, exists := counts["eth0"]; {
			case !exists:
				got += "."
			case up:
				got += "+"
			default:
				got += "-"
			}
			now = now.Add(time.Second)
		}
		if got != tt.want {
			t.Errorf("%s: %s: got %s, want %s", tt.name, tt.heard, got, tt.want)
		}
	}
}

// Nothing more is heard of an interface that stays down: it counts all the same, in time.
func TestInterfaceThatStaysDownCountsAfterItsDelay(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		links := checktest.NewFakeLinks("eth0")
		delayed := func(down time.Duration) *config.Config {
			return &config.Config{
				Instances:       []*config.Instance{{Name: "VI", Interface: "eth0", Priority: 100}},
				InterfaceDelays: []config.InterfaceDelay{{Name: "eth0", Down: down, Up: time.Second}},
			}
		}
		k := New(Config{Config: delayed(3 * time.Second), Links: links})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- k.Run(ctx) }()
		want := func(after time.Duration, faults int) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if r := k.Report(); !r.Ready || len(r.Faults) != faults {
				t.Errorf("got %+v, want %d faults", r, faults)
			}
		}
		want(0, 0)
		links.Set("eth0", false)
		want(2900*time.Millisecond, 0)
		want(200*time.Millisecond, 1)
		links.Set("eth0", true)
		want(900*time.Millisecond, 1)
		want(200*time.Millisecond, 0)
		links.Set("eth0", false)
		want(time.Second, 0)
		k.Reload(delayed(0)) // counts for what is on its way, too
		want(0, 1)
		cancel()
		<-ended
	})
}
