package pair

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// Config holds the dependencies of a Keeper that come from the daemon.
type Config struct {
	Log *slog.Logger
	Now func() time.Duration // as boottime.Now
	// Open returns a client for the register at a location. It starts nothing.
	Open func(location string) (Register, error)
	// Fit reports whether this node could own some address, and whether the peer, as it last
	// reported, could own more.
	Fit func() (fit, outdone bool)
}

// A Host is the cluster node of a Keeper.
type Host interface {
	// Self returns the node's ID, and how often that identity has moved to another machine.
	Self() (id string, claim uint64)
	// State returns the applied state. Changed returns a channel that is closed when it may change.
	State() *state.State
	Changed() <-chan struct{}
	// Exchange passes a note to the peer's Keeper.Answer.
	Exchange(ctx context.Context, peer string, n Note) (Note, error)
	// StatusChanged is called when the Keeper's Status has changed. It must not block.
	StatusChanged()
}

// A Keeper runs the protocol of the third vote on one node.
type Keeper struct {
	cfg      Config
	host     Host
	disk     Disk
	vote     Vote
	board    board
	survivor survivor
	// wake wakes the loop, send the exchange of notes, and recheck the register's preflight.
	wake, send, recheck chan struct{}
}

// NewKeeper returns a Keeper. It starts nothing; the cluster node calls Bind and Run.
func NewKeeper(c Config) *Keeper {
	k := &Keeper{cfg: c, send: make(chan struct{}, 1), recheck: make(chan struct{}, 1)}
	k.board.process, k.board.changed = rand.Text(), make(chan struct{})
	k.wake, k.survivor.servesAt = k.vote.Alarms(), make(map[string]time.Duration)
	return k
}

// Bind gives the Keeper its node and its disk. It must be called before Run and Answer.
func (k *Keeper) Bind(host Host, disk Disk) { k.host, k.disk = host, disk }

// Vote returns what the groups need. It returns nil for a nil Keeper.
func (k *Keeper) Vote() *Vote {
	if k == nil {
		return nil
	}
	return &k.vote
}

// Status returns the state of the third vote. It returns the zero value for a nil Keeper.
func (k *Keeper) Status() Status {
	if k == nil {
		return Status{}
	}
	s, _, _ := k.board.read()
	return s
}

// AdvertKeys returns the keys of the advertisements on the LAN, the one in use first.
func (k *Keeper) AdvertKeys() [][]byte {
	if host, ok := k.host.(KeyedHost); ok {
		return host.Keys("pair advertisement")
	}
	return nil
}

// Changed returns a channel that is closed when Status changes. Call it before Status.
func (k *Keeper) Changed() <-chan struct{} {
	_, _, changed := k.board.read()
	return changed
}

// Run runs the protocol until ctx ends. All groups on the disk must be attached by then.
func (k *Keeper) Run(ctx context.Context) {
	var exchanging sync.WaitGroup
	defer exchanging.Wait()
	exchanging.Go(func() { k.keepExchanging(ctx) })
	l := newLoop(k)
	defer l.register.running.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		changed := k.host.Changed()
		timer.Reset(l.step(ctx))
		select {
		case <-k.wake:
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
}

// Report records the result of testing the tie-breaker of a series from this node. Only ReportGateway changes Silent.
func (k *Keeper) Report(series uint64, p Preflight) {
	if k.Status().Pair.Series != series {
		return
	}
	var before Preflight
	k.board.update(func(in *inputs) {
		p.Silent = in.preflight.Silent
		before, in.preflight = in.preflight, p
		in.preflights++
	})
	wait.Notify(k.wake)
	switch {
	case p.Fault != "" && before.Fault == "":
		k.cfg.Log.Warn("this node cannot use the tie-breaker", "error", p.Fault, "hint", `see "raftvip tiebreak show"`)
	case p.Fault == "" && before.Fault != "":
		k.cfg.Log.Info("this node can use the tie-breaker again")
	}
}

// ReportGateway records whether the gateway is silent for this node. The peer hears of a change at once.
func (k *Keeper) ReportGateway(silent bool) {
	k.board.update(func(in *inputs) {
		if in.preflight.Silent != silent {
			in.preflight.Silent = silent
			wait.Notify(k.wake)
		}
	})
}

// TestRegister runs the register's preflight now. It returns the last result when ctx ends.
func (k *Keeper) TestRegister(ctx context.Context) (result Preflight) {
	_, before, _ := k.board.read()
	wait.Notify(k.recheck)
	k.await(ctx, func(_ Status, in inputs) bool {
		result = in.preflight
		return in.preflights > before.preflights
	})
	return result
}

// Reopen replaces the register's client, after this node's settings for it have changed.
func (k *Keeper) Reopen() {
	k.board.update(func(in *inputs) { in.reopen++ })
	wait.Notify(k.wake)
}

// await reports whether done became true before ctx ended.
func (k *Keeper) await(ctx context.Context, done func(Status, inputs) bool) bool {
	for {
		s, in, changed := k.board.read()
		if done(s, in) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// Leave passes the vote to the peer before this node stops. Call it after the groups were handed
// over, while Run still runs.
func (k *Keeper) Leave(ctx context.Context) {
	if !k.Status().Active {
		return
	}
	k.board.update(func(in *inputs) { in.stopping = true })
	wait.Notify(k.wake)
	within := func(limit time.Duration, done func(Status) bool) bool {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return k.await(ctx, func(s Status, _ inputs) bool {
			noSuccessor := !s.Active || s.Absent || s.Peer.Stopping
			return s.Own.Stopping && (done(s) || noSuccessor)
		})
	}
	// A holder that has not heard of this stop may be about to return the vote.
	passed := func(s Status) bool {
		peerKeeps := s.Peer.Relieves == k.board.process || s.Absent || s.Peer.Stopping
		return s.Peer.Position == Position{s.Own.Round, Holder} && peerKeeps
	}
	k.cfg.Log.Info("passing the third vote to the peer before stopping")
	// The rest before a return lasts one promise.
	if within(stopbudget.PeerCatchUp+k.host.State().Heartbeat.Promise(), func(s Status) bool { return s.Own.Stance == Out }) {
		within(stopbudget.PeerConfirm, passed)
	}
	if s := k.Status(); s.Active && !passed(s) {
		k.cfg.Log.Warn("stopping without having passed the third vote to the peer", "stance", s.Own.Stance,
			"hint", "start this node first, or both nodes together")
	}
}

// A KeyedHost is a Host with the cluster secret. Host itself is part of the released API, and cannot grow.
type KeyedHost interface {
	// Keys returns the keys that the nodes share for a purpose, the one in use first.
	Keys(purpose string) [][]byte
}
