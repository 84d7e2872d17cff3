package announce

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Each row is a sequence of what happens, and of what is asked when as long as nothing else does.
func TestRequestScheduleFollowsOwnership(t *testing.T) {
	const verify = 30 * time.Second
	yes, here := message.Answer{OK: true}, message.Answer{OK: true, Here: true}
	no := func(c message.Class, after int64) message.Answer {
		return message.Answer{Error: &message.Error{Class: c, RetryAfterMS: after}}
	}
	type step struct {
		at     time.Duration
		level  *ownership
		answer *message.Answer
		want   string // what is due then, and when
	}
	own := func(at time.Duration, epoch uint64, want string) step {
		return step{at: at, level: &ownership{epoch, at + time.Second}, want: want}
	}
	answer := func(at time.Duration, a message.Answer, want string) step {
		return step{at: at, answer: &a, want: want}
	}
	s := time.Second
	for name, steps := range map[string][]step{
		"looks at once and then rarely": {
			own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), answer(3*s, here, "observe 5s"),
			answer(5*s, here, "observe 12s"), answer(12*s, here, "observe 42s"), answer(42*s, here, "observe 1m12s"),
		},
		"the same level again changes nothing": {own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), own(2*s, 5, "observe 3s")},
		"a new epoch":                          {own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), own(2*s, 6, "ensure 2s")},
		"a new epoch before the answer":        {own(s, 5, "ensure 1s"), own(2*s, 6, "ensure 2s")},
		"given up by plan":                     {own(s, 5, "ensure 1s"), step{at: s + s/2, level: &ownership{}, want: "release 1.5s"}, answer(2*s, yes, "nothing")},
		"the lease has ended":                  {own(s, 5, "ensure 1s"), step{at: 2 * s, level: &ownership{}, want: "nothing"}},
		"never owned":                          {step{at: s, level: &ownership{}, want: "nothing"}},
		"somebody takes them": {
			own(s, 5, "ensure 1s"), answer(s, yes, "observe 2s"), answer(2*s, yes, "ensure 2s"), answer(2*s, yes, "observe 3s"),
			answer(3*s, yes, "ensure 4s"), answer(4*s, yes, "observe 5s"), answer(5*s, yes, "ensure 7s"), answer(7*s, yes, "observe 8s"),
		},
		"attempts that fail": {
			own(s, 5, "ensure 1s"), answer(s, no(message.Retryable, 0), "ensure 2s"), answer(2*s, no("unheard of", 0), "ensure 4s"),
			answer(4*s, no(message.Retryable, 0), "ensure 8s, failing"), answer(8*s, yes, "observe 9s"),
		},
		"a lock counts only after the timeout": {
			own(s, 5, "ensure 1s"), answer(s, no(message.Conflict, 0), "observe 2s"), answer(2*s, yes, "ensure 2s"),
			answer(2*s, no(message.Throttled, 0), "ensure 12s"), answer(12*s, no(message.Conflict, 0), "observe 16s"), answer(16*s, yes, "ensure 16s"),
			answer(61*s, no(message.Conflict, 0), "observe 1m9s, failing"), answer(69*s, here, "observe 1m11s"),
		},
		"a throttled read does not hold up the write": {
			own(s, 5, "ensure 1s"), answer(s, no(message.Conflict, 0), "observe 2s"), answer(2*s, no(message.Throttled, 0), "ensure 2s"),
		},
		"who asks to be left alone is":    {own(s, 5, "ensure 1s"), answer(s, no(message.Throttled, 0), "ensure 6s"), answer(6*s, no(message.Throttled, 90_000), "ensure 1m36s")},
		"people have to help":             {own(s, 5, "ensure 1s"), answer(s, no(message.Auth, 0), "ensure 31s, failing"), answer(31*s, no(message.Config, 0), "ensure 1m31s, failing")},
		"somebody has changed it":         {own(s, 5, "ensure 1s"), answer(s, no(message.Conflict, 0), "observe 2s")},
		"the driver knows of no lease":    {own(s, 5, "ensure 1s"), answer(s, no(message.Expired, 0), "ensure 2s"), answer(2*s, no(message.Expired, 0), "ensure 3s"), answer(3*s, no(message.Expired, 0), "ensure 4s")},
		"nobody says who has them":        {own(s, 5, "ensure 1s"), answer(s, yes, "observe 2s"), answer(2*s, no(message.Auth, 0), "observe 32s")},
		"what has failed is over with it": {own(s, 5, "ensure 1s"), answer(s, no(message.Auth, 0), "ensure 31s, failing"), step{at: s, level: &ownership{}, want: "release 1s"}},
	} {
		var c schedule
		for i, step := range steps {
			if step.level != nil {
				c = c.update(step.at, *step.level, false)
			} else {
				c = c.answered(step.at, *step.answer, verify, time.Minute)
			}
			got := "nothing"
			if c.next != "" {
				got = fmt.Sprintf("%s %s", c.next, c.at)
			}
			if c.failing() {
				got += ", failing"
			}
			if got != step.want {
				t.Errorf("%s: step %d: %s, want %s", name, i, got, step.want)
			}
			if early, verb := c.due(c.at - 1); verb != "" || early != c {
				t.Errorf("%s: step %d: %s is asked too early", name, i, verb)
			}
			if i+1 < len(steps) && steps[i+1].answer != nil {
				c, _ = c.due(c.at)
			}
		}
	}
}

// What is being answered is waited for, unless the level changes; other addresses are moved at once.
func TestPendingRequestIsNotRepeated(t *testing.T) {
	c, verb := schedule{}.update(1, ownership{5, 100}, false).due(1)
	if verb != message.Ensure {
		t.Fatal(verb)
	}
	if c, verb := c.update(2, ownership{5, 110}, false).due(50); verb != "" {
		t.Errorf("%s is asked beside %s", verb, c.asked)
	}
	if _, verb := c.update(2, ownership{5, 110}, true).due(2); verb != message.Ensure {
		t.Errorf("after a change of the addresses: %q", verb)
	}
	if _, verb := c.update(2, ownership{}, false).due(2); verb != message.Release {
		t.Errorf("given up: %q", verb)
	}
}

func TestPreflightIsRepeatedWithBackoff(t *testing.T) {
	no := message.Answer{Error: &message.Error{Class: message.Auth}}
	var p preflight
	var got []string
	for i, a := range []message.Answer{{OK: true}, no, no, no, no, no, no, no, {OK: true}} {
		q, due := p.due(p.at)
		if _, twice := q.due(p.at); !due || twice {
			t.Fatalf("%d: due %v, and again %v", i, due, twice)
		}
		p = q.answered(0, a, preflightInterval)
		got = append(got, p.at.String())
	}
	if want := "5m0s 5s 10s 20s 40s 1m20s 2m40s 5m0s 5m0s"; strings.Join(got, " ") != want {
		t.Errorf("got %s, want %s", strings.Join(got, " "), want)
	}
	if at := (preflight{failed: 9}).answered(0, no, preflightAgain).at; at != preflightAgain {
		t.Errorf("who is to be asked every %s is asked after %s", preflightAgain, at)
	}
}

func TestThrottledPreflightKeepsTheVerdict(t *testing.T) {
	var standby task
	for i, step := range []struct {
		class    message.Class
		obstacle bool
	}{{message.Throttled, false}, {message.Auth, true}, {message.Throttled, true}} {
		standby.flight = standby.flight.answered(0, message.Answer{Error: &message.Error{Class: step.class}}, preflightInterval)
		if got := standby.obstacle(); (got != "") != step.obstacle {
			t.Errorf("step %d: obstacle %q", i, got)
		}
	}
}
