package announce

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A task is a unit, and how far it has come.
type task struct {
	unit
	kind
	driver *opened
	// gone: nobody wants it any more. It lasts until its addresses are given up.
	gone   bool
	course course
	flight preflight
	told   api.Announcer
	failed string            // why the last attempt to have them delivered here did
	errors map[string]uint64 // by class
	// noted is the epoch of which the history says how long it took.
	noted uint64
	takes policy.Takes // how this node's attempts ended, for on_announce_failure fault

	round  context.Context // of what is asked on this level
	cancel context.CancelFunc
}

// begin takes over a level. Nobody waits any more for what was asked on another one.
func (t *task) begin(now time.Duration, l level, changed bool) {
	before := t.course.round
	t.course = t.course.begin(now, l, changed)
	if t.course.round == before && t.round != nil {
		return
	}
	if t.round != nil {
		t.cancel()
	}
	t.round, t.cancel = context.WithCancel(context.Background())
	t.told.Here, t.told.Holder, t.told.Error, t.told.Class = false, "", "", ""
	if t.course.next == message.Ensure {
		t.driver.Hurry()
	}
}

// died has all asked for again that a driver had done which has ended.
func (a *Announcers) died(d Driver) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.driver.Driver == d {
			t.course = t.course.died(boottime.Now())
		}
	}
	a.Look()
}

// step asks what is due, and returns when something is the next time. It is called with mu held.
func (a *Announcers) step(t *task, now time.Duration) time.Duration {
	var verb message.Verb
	if t.course, verb = t.course.due(now); verb != "" {
		a.ask(t.round, t, verb)
	}
	var due bool
	if t.flight, due = t.flight.due(now); due && !t.gone {
		a.ask(context.Background(), t, message.Preflight)
	}
	if t.course.next != "" && t.course.asked == "" {
		return t.course.at - now
	}
	return lookAgain
}

// request is what a driver is asked.
func (a *Announcers) request(t *task, verb message.Verb) message.Request {
	r := message.Request{
		Version: message.Version, Do: verb, Node: a.Node, Group: t.group, Epoch: t.course.epoch,
		DeadlineMS: t.timeout.Milliseconds(), Instance: t.instance, Addresses: t.addresses,
	}
	if verb == message.Release {
		r.Epoch = t.course.gave
	}
	return r
}

// ask has a driver asked. What it returns is closed when the answer was taken over. It is called
// with mu held.
func (a *Announcers) ask(ctx context.Context, t *task, verb message.Verb) <-chan struct{} {
	r, d, round := a.request(t, verb), t.driver, t.course.round
	answered := make(chan struct{})
	a.running.Go(func() {
		defer close(answered)
		begun := time.Now()
		answer := d.Ask(ctx, r)
		a.take(t, round, verb, answer, time.Since(begun))
		a.Look()
	})
	return answered
}

// Ask implements Driver.
func (d *opened) Ask(ctx context.Context, r message.Request) message.Answer {
	if d.before != nil {
		<-d.before
	}
	return d.Driver.Ask(ctx, r)
}

// take takes over an answer.
func (a *Announcers) take(t *task, round uint64, verb message.Verb, answer message.Answer, took time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := boottime.Now()
	log := a.Log.With("instance", t.instance, "announcer", title(t.by))
	switch {
	case verb == message.Preflight:
		t.checked(now, answer, log)
	case round != t.course.round:
		return // it is late: the level is another one
	default:
		t.answered(now, verb, answer, took, log)
	}
	if verb != message.Preflight || t.course.epoch == 0 {
		if answer.Warning != "" && answer.Warning != t.told.Warning {
			log.Warn("announcer warns", "reason", answer.Warning)
		}
		t.told.Warning = answer.Warning
	}
	if answer.Error != nil {
		if t.errors == nil {
			t.errors = make(map[string]uint64)
		}
		t.errors[string(answer.Error.Class)]++
	}
	if verb == message.Observe && answer.Here && t.noted != t.course.epoch {
		t.noted = t.course.epoch
		a.Note(t.group, fmt.Sprintf("%s had %s delivered here after %s", title(t.by), t.instance, rounded(t.told.Took)))
	}
}

// rounded is a time in seconds for people.
func rounded(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
}

// checked takes over the answer whether this node could announce the addresses.
func (t *task) checked(now time.Duration, answer message.Answer, log *slog.Logger) {
	t.flight = t.flight.answered(now, answer, t.ready)
	t.flight.at += rand.N((t.flight.at - now) / 10)
	before := t.told.Unready
	t.told.Checked, t.told.Unready = time.Now().Round(0), ""
	if answer.Error != nil {
		t.told.Unready = answer.Error.Text
	}
	switch {
	case t.told.Unready == before:
	case answer.Error != nil:
		log.Warn("this node could not have the addresses delivered here", "reason", t.told.Unready, "class", answer.Error.Class)
	default:
		log.Info("this node could have the addresses delivered here")
	}
}

// answered takes over another answer.
func (t *task) answered(now time.Duration, verb message.Verb, answer message.Answer, took time.Duration, log *slog.Logger) {
	t.course = t.course.answered(now, answer, t.verify+rand.N(t.verify/10))
	before := t.told.Error
	t.told.Error, t.told.Class = "", ""
	if e := answer.Error; e != nil {
		t.told.Error, t.told.Class = e.Text, string(e.Class)
		if verb == message.Ensure {
			t.failed = e.Text
		}
		if e.Text != before {
			log.Warn("announcer failed", "asked", verb, "reason", e.Text, "class", e.Class)
		}
		return
	}
	switch verb {
	case message.Ensure:
		t.told.Here, t.told.Holder = true, ""
		if t.told.Unready != "" {
			t.flight.at = now // what was in the way has gone
		}
		t.told.Ensured, t.told.Took, t.told.Changed = time.Now().Round(0), took.Seconds(), answer.Changed
		log.Info("the network delivers the addresses here", "changed", answer.Changed, "took", took.Round(time.Millisecond))
	case message.Observe:
		if t.told.Here, t.told.Holder = answer.Here, answer.Holder; !answer.Here {
			log.Warn("the network does not deliver the addresses here; they are moved here again", "holder", answer.Holder)
		}
	case message.Release:
		log.Info("the addresses were given up", "took", took.Round(time.Millisecond))
	}
}
