package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// A silence does not say whether the machine has paused or the network has failed. So each node counts
// the time in which it runs, and a pause is time that is missing from that count.

const (
	pathRunTime = "/peer/run-time"
	// stalledAfter is by how much a process must be late to count as paused. It is woken after wakeAfter.
	stalledAfter, wakeAfter = 125 * time.Millisecond, 50 * time.Millisecond
	// rereadEvery keeps the drift between two clocks far below a pause.
	rereadEvery = time.Minute
	// A member is asked readTries times, because connections recover later than heartbeats.
	readTries, readRetry = 4, 200 * time.Millisecond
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
	if r.ranAt-r.heardAt > AutoHeartbeatMax {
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

// A runTimeRequest asks a member for its reading.
type runTimeRequest struct {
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

func (n *Node) handleRunTime(_ context.Context, in runTimeRequest) (any, error) {
	if in.Silent {
		wait.Notify(n.pauses.reread)
	}
	return reading{Boot: n.holders.Run.Boot, Ran: n.pauses.own.read()}, nil
}

// keepConfirmingPauses reads the members' run times, and passes on the silences that were pauses.
func (n *Node) keepConfirmingPauses(ctx context.Context) {
	defer n.pauses.own.timer.Stop()
	if n.opts.AutoHeartbeat == nil {
		return
	}
	n.pauses.client = n.port.Client()
	defer n.pauses.client.Close()
	for members, changed := 0, n.Changed(); ; {
		select {
		case <-n.pauses.reread:
		case <-changed: // a node that joins has heartbeats before it knows the members
			changed = n.Changed()
			if len(n.LastKnownState().Nodes) == members {
				continue
			}
		case <-time.After(wait.UntilAligned(rereadEvery)):
		case <-ctx.Done():
			return
		}
		nodes := n.LastKnownState().Nodes
		members = len(nodes)
		var asking sync.WaitGroup
		for id, node := range nodes {
			if silence, heard := n.pauses.takeSilence(id); heard && !node.Witness {
				asking.Go(func() { n.confirmPause(ctx, id, node.Address, silence) })
			}
		}
		asking.Wait()
	}
}

// confirmPause renews the reading of a member. silence may be zero.
func (n *Node) confirmPause(ctx context.Context, id, address string, silence Pause) {
	var best reading
	for try := 0; try < readTries; try++ {
		r, err := n.readRunTime(ctx, id, address, runTimeRequest{Silent: silence.Length > 0})
		if err == nil {
			best = r
		} else {
			n.log.Debug("cannot ask a member whether it has paused", "member", n.nameOf(id), "error", err)
		}
		exact := err == nil && r.received-r.sent < wakeAfter
		if exact || wait.Sleep(ctx, readRetry) != nil {
			break
		}
	}
	if best.Boot != "" && n.pauses.judge(id, silence, best) {
		n.wake()
	}
}

func (n *Node) readRunTime(ctx context.Context, id, address string, in runTimeRequest) (r reading, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout/4)
	defer cancel()
	r.sent = n.pauses.own.now()
	err = n.pauses.client.CallNode(ctx, id, address, pathRunTime, in, &r)
	r.received = n.pauses.own.now()
	return r, err
}
