package announce

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/schedule"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
)

// A task connects a unit's schedule to its driver.
type task struct {
	unit
	kind
	driver *opened
	state  schedule.State
	// gone: the unit is no longer configured. The task stays until its addresses are released.
	gone bool
	// indispensable is the result of Config.Indispensable while the API fails.
	indispensable bool
	diagnostics   diagnostics
	takeovers     policy.Takeovers // how this node's attempts ended, for on_announce_failure fault

	round  context.Context // context of this round's requests
	cancel context.CancelFunc
}

func newTask() *task {
	t := new(task)
	t.round, t.cancel = context.WithCancel(context.Background())
	return t
}

// configure gives a task its current unit and driver. The caller holds mu.
func (a *Announcers) configure(t *task, u unit, k kind, d *opened) {
	in := schedule.Configure{
		Settings: schedule.Settings{
			Node: a.Node, Announcer: title(u.by), Timing: k.Timing,
			ByAPI: u.by.MovesByAPI(), ByProvider: u.byProvider, Lags: u.lags, Listens: u.by.Kind == config.AnnounceProbe,
		},
		Replaced:      t.driver != d || !sameAddresses(t.addresses, u.addresses),
		BesideChanged: !sameAddresses(t.beside, u.beside),
	}
	for _, at := range u.addresses {
		in.Addresses, in.RemovesFirst = append(in.Addresses, at.Address), in.RemovesFirst || at.RemovedFirst()
	}
	t.unit, t.kind, t.driver, t.gone = u, k, d, false
	if in.Replaced {
		t.takeovers = policy.Takeovers{}
	}
	a.step(t, a.Now(), in)
	a.advance(t)
}

// advance gives a task the current lease and returns the current time. It reads the clock after the
// lease: with an earlier time, a lease that ends in between would look like a planned release.
func (a *Announcers) advance(t *task) time.Duration {
	var l ownership
	if t.owned && !t.gone {
		l = a.leaseOf(t.group)
	}
	now := a.Now()
	a.step(t, now, schedule.Lease{Epoch: l.epoch, Until: l.until, Apart: a.mayHaveRival(t)})
	return now
}

// mayHaveRival reports whether the peer may be asking for a task's addresses too. Two drivers that correct each
// other would move them for as long as a split lasts.
func (a *Announcers) mayHaveRival(t *task) bool {
	if t.byProvider {
		return a.Apart != nil && a.Apart(t.group)
	}
	runsOnOwner := t.owned && t.by.Kind == config.AnnounceExec
	return runsOnOwner && a.ApartRouted != nil && a.ApartRouted(t.group)
}

// tick sends the requests that are due and returns the delay until the next. The caller holds mu.
func (a *Announcers) tick(t *task, now time.Duration) time.Duration {
	useless := t.by.MovesByAPI() && t.state.Epoch() != 0 && a.Useless != nil && a.Useless(t.group)
	out, _ := a.step(t, now, schedule.Tick{Removed: t.gone, Owned: t.owned, Useless: useless, Peers: a.peers})
	t.indispensable = t.state.APIFails() && a.Indispensable != nil && a.Indispensable(t.group, !t.byProvider)
	return out.Wait
}

// died tells the tasks of a driver that it has exited.
func (a *Announcers) died(d Driver) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.driver.Driver == d {
			a.step(t, a.Now(), schedule.DriverExit{})
		}
	}
	a.Wake()
}

// step applies an input and carries out the result. Each returned channel is closed once the answer to a
// request has been applied. The caller holds mu.
func (a *Announcers) step(t *task, now time.Duration, in schedule.Input) (out schedule.Output, answered []<-chan struct{}) {
	t.state, out = t.state.Step(now, in)
	if out.NewRound {
		t.cancel()
		t.round, t.cancel = context.WithCancel(context.Background())
		if t.state.Epoch() != 0 {
			t.driver.Hurry()
		}
	}
	if out.Moved {
		a.Note(t.group, fmt.Sprintf("%s moved %s here in %s", title(t.by), t.instance, out.MoveTook.Round(time.Millisecond)))
	}
	if !a.closed {
		for _, r := range out.Send {
			answered = append(answered, a.send(t, r))
		}
	}
	return out, answered
}

// request builds the message for a task's driver.
func (a *Announcers) request(t *task, verb message.Verb) message.Request {
	r := message.Request{
		Version: message.Version, Do: verb, Node: a.Node, Group: t.group, Epoch: t.state.Epoch(),
		DeadlineMS: t.Timeout.Milliseconds(), Instance: t.instance, Addresses: t.addresses,
	}
	if verb == message.Preflight {
		r.Beside = t.beside
	}
	return r
}

// send asks the driver in the background. The caller holds mu.
func (a *Announcers) send(t *task, r schedule.Request) <-chan struct{} {
	ctx, d, m := context.Background(), t.driver, a.request(t, r.Verb)
	if m.Epoch = r.Epoch; r.InRound() {
		ctx = t.round
	}
	answered := make(chan struct{})
	a.running.Go(func() {
		defer close(answered)
		begun := time.Now()
		answer := d.Ask(ctx, m)
		a.applyReply(t, schedule.Reply{To: r, Answer: answer, Took: time.Since(begun), Clock: time.Now().Round(0), Jitter: rand.Float64()})
		a.Wake()
	})
	return answered
}

func (a *Announcers) applyReply(t *task, r schedule.Reply) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := t.state.Report(r.Clock)
	if out, _ := a.step(t, a.Now(), r); !out.Stale {
		t.diagnostics.record(a.Log.With("instance", t.instance, "announcer", title(t.by)), before, r)
	}
}

// Ask implements Driver.
func (d *opened) Ask(ctx context.Context, r message.Request) message.Answer {
	if d.before != nil {
		<-d.before
	}
	return d.Driver.Ask(ctx, r)
}
