package lan

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// linger is how long the sockets stay open after the peer is back.
const linger = 2 * time.Second

// An Owner is this node's ownership loop of one group.
type Owner interface {
	// Served returns the group's addresses on this node, and whether this node owns them.
	Served() (addresses []vip.Address, owning bool)
	// Fit reports whether this node could own the group.
	Fit() bool
	// Answers reports whether this node's kernel answers for an address now.
	Answers(netip.Addr) bool
	Announce(reason string)
}

// Config holds the dependencies of a Watcher.
type Config struct {
	Log     *slog.Logger
	Now     func() time.Duration // as boottime.Now
	Keeper  *pair.Keeper
	Network Network
	// Owner returns the ownership loop of a group, or nil.
	Owner func(group string) Owner
	// Obstacle returns why ARP cannot decide for this node's configuration, or nil.
	Obstacle func() error
	// AskPeer calls Listen on the other node.
	AskPeer func(context.Context, ListenRequest) (Heard, error)
}

// A Watcher obtains leases from the LAN while the peer is quiet. It is idle under any other
// tie-breaker.
type Watcher struct {
	cfg    Config
	alarms chan struct{}
	// gateway is the result of the last lookup that succeeded. The route is gone while a link is down.
	gateway atomic.Pointer[Gateway]
	// unheard is set if the nodes did not hear each other's probes in the last test. This node does
	// not take over meanwhile.
	unheard atomic.Bool
	// lookUp asks for the gateway to be looked up, because none is known.
	lookUp chan struct{}
}

// New returns a Watcher. It starts nothing; call Run.
func New(c Config) *Watcher {
	return &Watcher{cfg: c, alarms: c.Keeper.Vote().Alarms(), lookUp: make(chan struct{}, 1)}
}

// Run watches the LAN and runs the preflights until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { w.keepTesting(ctx) })
	for ctx.Err() == nil {
		if len(w.unbacked()) > 0 {
			wire := w.cfg.Network.Open()
			(&session{Watcher: w, wire: wire}).run(ctx)
			tasks.Go(wire.Close) // closing a packet socket takes milliseconds
			continue
		}
		select {
		case <-w.alarms:
		case <-ctx.Done():
		}
	}
}

// A watched is a group whose lease the peer may not renew.
type watched struct {
	id    string
	group pair.Group
	view  pair.View
}

func (w *Watcher) unbacked() (out []watched) {
	vote := w.cfg.Keeper.Vote()
	grant := vote.Grant()
	if !grant.LAN {
		return nil
	}
	for id, g := range vote.Groups() {
		if v := g.View(); v.Voter == grant.Voter && !v.Blocked && (v.Quiet() || v.OnLAN) {
			out = append(out, watched{id, g, v})
		}
	}
	return out
}

// A session lasts while some group is watched.
type session struct {
	*Watcher
	wire     Wire
	reach    reach
	contests map[string]contest
}

func (s *session) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for neededAt := s.cfg.Now(); s.cfg.Now()-neededAt < linger; {
		next := linger
		if groups := s.unbacked(); len(groups) > 0 {
			neededAt, next = s.cfg.Now(), s.step(groups)
		} else {
			s.reach, s.contests = reach{}, nil
		}
		timer.Reset(next)
		select {
		case <-timer.C:
		case <-s.alarms:
		case <-ctx.Done():
			return
		}
	}
}

// step runs one iteration, and returns the time until the next. It reads the clock before the
// sockets, so a process that was paused knows of every answer up to that instant.
func (s *session) step(groups []watched) time.Duration {
	now, timing, status := s.cfg.Now(), groups[0].view, s.cfg.Keeper.Status()
	frames := s.wire.Receive()
	if s.contests == nil {
		frames = nil // they arrived while no group was watched
	}
	s.askGateway(now, timing)
	base := sight{now: now, promise: timing.Promise, pace: timing.Pace, answered: s.reach.answered, lower: status.Pair.Nodes[1] == status.PeerID}
	mayTake := !s.unheard.Load() && s.cfg.Obstacle() == nil
	contests, busy := make(map[string]contest, len(groups)), s.reach.pending != 0
	for _, g := range groups {
		if owner := s.cfg.Owner(g.id); owner != nil {
			contests[g.id] = s.contend(g, owner, base, frames, mayTake)
			busy = busy || contests[g.id].since != 0
		}
	}
	s.contests = contests
	if busy || s.reach.answered == 0 {
		return timing.Promise / tickShare
	}
	return s.reach.answered + timing.Pace - now
}

func (s *session) askGateway(now time.Duration, timing pair.View) {
	gateway := s.gateway.Load()
	if gateway == nil {
		wait.Notify(s.lookUp)
		return
	}
	var ask bool
	if s.reach, ask = s.reach.step(now, timing.Pace, timing.Promise, s.wire.Answered(*gateway)); ask {
		if err := s.wire.Ask(*gateway); err != nil {
			s.cfg.Log.Debug("cannot ask the gateway", "error", err) // the preflight reports it
		}
	}
}

// contend runs the step of one group.
func (s *session) contend(g watched, owner Owner, in sight, frames []Frame, mayTake bool) contest {
	addresses, owning := owner.Served()
	targets := targetsOf(addresses, maxTargets)
	in.leased, in.alone = g.view.Backed || g.view.OnLAN, !g.view.Backed
	in.owning = owning
	// A group without addresses needs a lease only on its leader, which would otherwise step down.
	in.fit = !in.leased && mayTake && (len(targets) > 0 || g.view.Leading && !g.view.Serves) && owner.Fit()
	for _, f := range frames {
		// A node without a lease claims nothing, so such a claim is the peer's, from a shared virtual MAC.
		if slices.Contains(targets, f.Target) && (!f.Own || !f.Probe && !in.leased) {
			in.claimed, in.probed = in.claimed || !f.Probe, in.probed || f.Probe
		}
	}
	if g.view.Backed && !g.view.Quiet() {
		if owning && in.probed {
			owner.Announce("the peer is back, and may have answered for the addresses")
		}
		return contest{} // the peer is back, and the lease from the LAN runs out
	}
	c, do := s.contests[g.id].step(in)
	for _, t := range targets {
		err := s.wire.Listen(t.Link)
		if err == nil && do.probe {
			err = s.wire.Probe(t)
		}
		if err != nil { // silence proves nothing without a probe
			s.cfg.Log.Debug("cannot probe for an address", "vip", t.Addr, "error", err)
			if c.since != 0 {
				c, do.take = contest{pauseUntil: pauseEnd(in)}, false
			}
		}
	}
	// Only answers to its probes hold the peer back, so an owner whose addresses are not up keeps nothing.
	answers := func(t Target) bool { return owner.Answers(t.Addr) }
	switch {
	case do.keep && in.answered != 0 && (len(targets) == 0 || slices.ContainsFunc(targets, answers)):
		g.group.KeepOnLAN(in.answered)
		c.pauseUntil = 0
	case do.take && g.group.TakeOnLAN(in.answered):
		c.pauseUntil = pauseEnd(in) // unless the lease is kept
		s.cfg.Log.Info("standing in for the peer: the gateway answers, and no machine answers for the addresses", "group", g.id)
	case do.yield:
		g.group.YieldOnLAN()
		s.cfg.Log.Warn("another machine answers for the addresses too; this node stops standing in", "group", g.id, "hint", "repair the connection between the nodes")
	}
	if do.announce {
		owner.Announce("the peer is on the LAN but does not respond")
	}
	return c
}
