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

func TestReloadDuringAPreflightAsksForAnother(t *testing.T) {
	settings := Settings{Timing: Timing{Preflight: 5 * time.Minute}}
	for reload, want := range map[[2]bool]int{{true, false}: 1, {false, true}: 1, {false, false}: 0} {
		n := node{t: t}
		n.step(Configure{Settings: settings})
		open := n.step(Tick{}).Send[0]
		n.step(Configure{Settings: settings, Replaced: reload[0], BesideChanged: reload[1]})
		n.step(Reply{To: open, Answer: message.Answer{OK: true}})
		again := n.step(Tick{}).Send
		if len(again) != want {
			t.Fatalf("after the reload %v, the next checks are %v; want %d", reload, again, want)
		}
		for _, r := range again {
			n.step(Reply{To: r, Answer: message.Answer{OK: true}})
		}
		if more := n.step(Tick{}).Send; len(more) > 0 {
			t.Errorf("after the reload %v, the checks go on with %v", reload, more)
		}
	}
}

func TestPreflightOfEarlierSettingsGivesNoVerdict(t *testing.T) {
	passed, denied := message.Answer{OK: true}, message.Answer{Error: &message.Error{Class: message.Auth}}
	for name, reload := range map[string]Configure{"replaced": {Replaced: true}, "beside": {BesideChanged: true}} {
		for _, answers := range []struct{ current, late message.Answer }{{passed, denied}, {denied, passed}} {
			n := newStandby(t)
			old := n.step(CheckNow{}).Send[0]
			reload.Settings = n.config
			n.step(reload)
			n.step(Reply{To: n.step(CheckNow{}).Send[0], Answer: answers.current})
			out := n.step(Reply{To: old, Answer: answers.late})
			if fit := n.Obstacle(false) == ""; !out.Stale || fit != answers.current.OK {
				t.Errorf("%s: after the late reply, Stale is %v and fit is %v; want true and %v", name, out.Stale, fit, answers.current.OK)
			}
		}
	}
}
