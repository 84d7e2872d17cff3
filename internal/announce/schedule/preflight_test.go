package schedule

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

func TestPreflightIsRepeatedWithBackoff(t *testing.T) {
	no := message.Answer{Error: &message.Error{Class: message.Auth}}
	for timing, want := range map[Timing]string{
		{Preflight: 5 * time.Minute}:                          "[5m0s 5s 10s 20s 40s 1m20s 2m40s 5m0s 5m0s]",
		{Preflight: 5 * time.Minute, Retry: 20 * time.Second}: "[5m0s 5s 10s 20s 20s 20s 20s 20s 5m0s]",
		{Preflight: 5 * time.Second}:                          "[5s 5s 5s 5s 5s 5s 5s 5s 5s]",
	} {
		n := node{t: t}
		var got []time.Duration
		n.step(Configure{Settings: Settings{Timing: timing}})
		for i, a := range []message.Answer{{OK: true}, no, no, no, no, no, no, no, {OK: true}} {
			due, again := n.step(Tick{}).Send, n.step(Tick{}).Send
			if len(due) != 1 || len(again) != 0 {
				t.Fatalf("%d: due %v, and again %v", i, due, again)
			}
			n.step(Reply{To: due[0], Answer: a})
			got, n.now = append(got, n.preflight.at-n.now), n.preflight.at
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%+v: %v, want %s", timing, got, want)
		}
	}
}

func TestThrottledPreflightKeepsTheVerdict(t *testing.T) {
	n := newStandby(t)
	for i, step := range []struct {
		class    message.Class
		obstacle bool
	}{{message.Throttled, false}, {message.Auth, true}, {message.Throttled, true}} {
		n.step(Reply{To: n.step(CheckNow{}).Send[0], Answer: message.Answer{Error: &message.Error{Class: step.class}}})
		if got := n.Obstacle(false); (got != "") != step.obstacle {
			t.Errorf("step %d: obstacle %q", i, got)
		}
	}
}
