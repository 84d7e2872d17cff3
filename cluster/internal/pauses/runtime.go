package pauses

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

// A silence does not say whether the machine has paused or the network has failed. So each node counts
// the time in which it runs, and a pause is time that is missing from that count.

const (
	// Path is where a member asks for this node's run time.
	Path = "/peer/run-time"
	// stalledAfter is by how much a process must be late to count as paused. It is woken after wakeAfter.
	stalledAfter, wakeAfter = 125 * time.Millisecond, 50 * time.Millisecond
	// rereadEvery keeps the drift between two clocks far below a pause.
	rereadEvery = time.Minute
	// A member is asked readTries times, because connections recover later than heartbeats.
	readTries, readRetry = 4, 200 * time.Millisecond
	// readWithin limits one such call.
	readWithin = 500 * time.Millisecond
)

// A runTime counts the time in which this process has run. A pause either stops the clock or makes the
// timer late. Heartbeats postpone the timer, so it costs a healthy node no wake-up.
type runTime struct {
	now func() time.Duration

	mu    sync.Mutex
	timer wait.Timer
	// ranAt is when the process last ran, and heardAt when it last had a heartbeat or a reply.
	ranAt, heardAt time.Duration
	// pace is the time between two heartbeats, or 0 while the timer is off.
	pace    time.Duration
	stalled time.Duration
}

// heard is called for each heartbeat or reply.
func (r *runTime) heard(pace time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance()
	r.heardAt, r.pace = r.ranAt, pace
	r.timer.Reset(pace + wakeAfter)
}

// woken is called when the timer fires. A silence that is too long for a pause is not watched further.
func (r *runTime) woken() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance()
	if r.ranAt-r.heardAt > MaxTimeout {
		r.pace = 0
		return
	}
	r.timer.Reset(r.pace + wakeAfter)
}

func (r *runTime) advance() {
	now := r.now()
	if r.pace > 0 && now-r.ranAt > r.pace+stalledAfter {
		r.stalled += now - r.ranAt
	}
	r.ranAt = now
}

func (r *runTime) read() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance()
	return r.ranAt - r.stalled
}

// A Request asks a member for its reading.
type Request struct {
	// Silent means that the member was silent. If its clock stood still, its readings of the others are void.
	Silent bool `json:"silent,omitempty"`
}

// A reading is a member's run time, at some instant between sent and received.
type reading struct {
	Boot           string        `json:"boot"`
	Ran            time.Duration `json:"ran"`
	sent, received time.Duration
}

// confirms reports whether the member has stood still for a good part of a silence since an earlier
// reading. A slow network can only hide a pause, and never feign one.
func (r reading) confirms(p Pause, earlier reading) bool {
	stoodStill := r.sent - earlier.received - (r.Ran - earlier.Ran)
	return r.Boot == earlier.Boot && stoodStill >= p.Length/2
}

// Handle serves Path.
func (w *Watch) Handle(_ context.Context, in Request) (any, error) {
	if in.Silent {
		wait.Notify(w.reread)
	}
	return reading{Boot: w.opts.Boot(), Ran: w.own.read()}, nil
}

// Run reads the members' run times, and passes on the silences that were pauses.
func (w *Watch) Run(ctx context.Context) {
	defer w.own.timer.Stop()
	defer w.opts.Client.Close()
	if w.opts.Limit == nil {
		return
	}
	for members, changed := 0, w.opts.Changed(); ; {
		select {
		case <-w.reread:
		case <-changed: // a node that joins has heartbeats before it knows the members
			changed = w.opts.Changed()
			if len(w.opts.Members()) == members {
				continue
			}
		case <-time.After(wait.UntilAligned(rereadEvery)):
		case <-ctx.Done():
			return
		}
		nodes := w.opts.Members()
		members = len(nodes)
		var asking sync.WaitGroup
		for id, node := range nodes {
			if silence, heard := w.takeSilence(id); heard && !node.Witness {
				asking.Go(func() { w.confirmPause(ctx, node, silence) })
			}
		}
		asking.Wait()
	}
}

// confirmPause renews the reading of a member. silence may be zero.
func (w *Watch) confirmPause(ctx context.Context, node state.NodeRecord, silence Pause) {
	var best reading
	for try := 0; try < readTries; try++ {
		r, err := w.readRunTime(ctx, node, Request{Silent: silence.Length > 0})
		if err == nil {
			best = r
		} else {
			w.opts.Log.Debug("cannot ask a member whether it has paused", "member", node.Name, "error", err)
		}
		exact := err == nil && r.received-r.sent < wakeAfter
		if exact || wait.Sleep(ctx, readRetry) != nil {
			break
		}
	}
	if best.Boot != "" && w.judge(node.ID, silence, best) {
		w.opts.Confirmed()
	}
}

func (w *Watch) readRunTime(ctx context.Context, node state.NodeRecord, in Request) (r reading, err error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	r.sent = w.own.now()
	err = w.opts.Client.CallNode(ctx, node.ID, node.Address, Path, in, &r)
	r.received = w.own.now()
	return r, err
}
