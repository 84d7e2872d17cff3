package schedule

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Each row is a sequence of what happens, and of what is asked when as long as nothing else does.
func TestRequestScheduleFollowsOwnership(t *testing.T) {
	yes, here := message.Answer{OK: true}, message.Answer{OK: true, Here: true}
	no := func(c message.Class, after int64) message.Answer {
		return message.Answer{Error: &message.Error{Class: c, RetryAfterMS: after}}
	}
	type step struct {
		at     time.Duration
		level  *Lease
		answer *message.Answer
		want   string // what is due then, and when
	}
	own := func(at time.Duration, epoch uint64, want string) step {
		return step{at: at, level: &Lease{Epoch: epoch, Until: at + time.Second}, want: want}
	}
	answer := func(at time.Duration, a message.Answer, want string) step {
		return step{at: at, answer: &a, want: want}
	}
	s := time.Second
	for name, steps := range map[string][]step{
		"reads at once and then rarely": {
			own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), answer(3*s, here, "observe 5s"),
			answer(5*s, here, "observe 12s"), answer(12*s, here, "observe 42s"), answer(42*s, here, "observe 1m12s"),
		},
		"the same level again changes nothing": {own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), own(2*s, 5, "observe 3s")},
		"a new epoch":                          {own(s, 5, "ensure 1s"), answer(2*s, yes, "observe 3s"), own(2*s, 6, "ensure 2s")},
		"a new epoch before the answer":        {own(s, 5, "ensure 1s"), own(2*s, 6, "ensure 2s")},
		"given up by plan":                     {own(s, 5, "ensure 1s"), step{at: s + s/2, level: &Lease{}, want: "release 1.5s"}, answer(2*s, yes, "nothing")},
		"the lease has ended":                  {own(s, 5, "ensure 1s"), step{at: 2 * s, level: &Lease{}, want: "nothing"}},
		"never owned":                          {step{at: s, level: &Lease{}, want: "nothing"}},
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
		"what has failed is over with it": {own(s, 5, "ensure 1s"), answer(s, no(message.Auth, 0), "ensure 31s, failing"), step{at: s, level: &Lease{}, want: "release 1s"}},
	} {
		n := newPlainNode(t)
		for i, step := range steps {
			if n.now = step.at; step.level != nil {
				n.step(*step.level)
			} else {
				n.answer(*step.answer)
			}
			got := "nothing"
			if n.round.next != "" {
				got = fmt.Sprintf("%s %s", n.round.next, n.round.at)
			}
			if n.Obstacle(false) != "" {
				got += ", failing"
			}
			if got != step.want {
				t.Errorf("%s: step %d: %s, want %s", name, i, got, step.want)
			}
			if _, early := n.Step(n.round.at-1, Tick{}); len(early.Send) > 0 {
				t.Errorf("%s: step %d: %v is asked too early", name, i, early.Send)
			}
		}
	}
}

// newPlainNode returns a standby whose announcer is no cloud.
func newPlainNode(t *testing.T) *node {
	n := &node{t: t, config: Settings{Timing: Timing{Timeout: time.Minute, Verify: 30 * time.Second, Preflight: time.Hour}}}
	n.run(0)
	return n
}

// answer waits for the planned request, and answers it.
func (n *node) answer(a message.Answer) Output {
	n.now = max(n.now, n.round.at)
	return n.step(Reply{To: n.step(Tick{}).Send[0], Answer: a, Clock: time.Unix(0, int64(n.now))})
}

func TestOnlyANewRoundReplacesAnOpenRequest(t *testing.T) {
	owns := Lease{Epoch: 5, Until: time.Hour}
	for name, tt := range map[string]struct {
		replaced bool
		lease    Lease
		want     string
	}{
		"a renewal":       {false, owns, ""},
		"other addresses": {true, owns, "preflight 5;ensure 5;"},
		"a hand-over":     {false, Lease{}, "release 5;"},
	} {
		n, got := newPlainNode(t), ""
		n.step(owns)
		open := n.step(Tick{}).Send[0]
		n.step(Configure{Settings: n.config, Replaced: tt.replaced})
		n.step(tt.lease)
		for _, r := range n.step(Tick{}).Send {
			got += fmt.Sprintf("%s %d;", r.Verb, r.Epoch)
		}
		if stale := n.step(Reply{To: open, Answer: message.Answer{OK: true}}).Stale; got != tt.want || stale != (got != "") {
			t.Errorf("%s: sends %q, want %q; stale %t", name, got, tt.want, stale)
		}
	}
}

// A move that cannot be confirmed is neither delivered nor failing, however long that lasts.
func TestUnconfirmedMoveIsNeitherDoneNorFailed(t *testing.T) {
	n := newPlainNode(t)
	n.step(Lease{Epoch: 1, Until: time.Hour})
	throttled := message.Answer{Error: &message.Error{Class: message.Throttled}}
	for i, a := range []message.Answer{{OK: true, Pending: true}, throttled, throttled, throttled, {OK: true, Here: true}} {
		n.answer(a)
		if here := n.Report(time.Time{}).Here; here != a.Here || n.Obstacle(false) != "" || n.round.next != message.Observe {
			t.Errorf("answer %d: here %t, obstacle %q, next %s", i, here, n.Obstacle(false), n.round.next)
		}
	}
}

// announce test and the history wait for the time of a move, also of one that only a read has confirmed.
func TestMoveEndsAfterAConflict(t *testing.T) {
	n := newPlainNode(t)
	n.now = time.Minute
	n.step(Lease{Epoch: 1, Until: time.Hour})
	n.answer(message.Answer{Error: &message.Error{Class: message.Conflict}})
	out := n.answer(message.Answer{OK: true, Here: true})
	if r := n.Report(time.Time{}); r.Ensured.IsZero() || r.Took != firstPause.Seconds() || out.MoveTook != firstPause {
		t.Errorf("moved at %v, in %v s; the history gets %v", r.Ensured, r.Took, out.MoveTook)
	}
}
