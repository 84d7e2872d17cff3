package pair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// idlePoll is the time between two iterations in a healthy pair, and between attempts to write
	// to a faulty disk.
	idlePoll = time.Second
	// busyShare is the number of iterations per heartbeat timeout while the peer is quiet or the vote
	// is being returned.
	busyShare = 6
)

// A loop is the state of Keeper.Run. One goroutine decides, saves and grants, so a rest cannot end
// between the comparison of the logs and the return of the vote.
type loop struct {
	*Keeper
	self   string
	record Record
	// lost is the series whose record this node has lost, or 0.
	lost     uint64
	saving   saving
	rest     rest
	askAt    time.Duration // when to ask for the peer's logs again
	quietAt  time.Duration // when this loop first saw the present silence, or 0
	register registerSlot
}

// saving is the result of the last save.
type saving struct {
	// synced is set while the disk is known to hold the loop's record. A failed save may have stored
	// another record, and one that was only loaded may not have been synced.
	synced  bool
	fault   string
	took    time.Duration
	retryAt time.Duration
}

func newLoop(k *Keeper) *loop {
	l := &loop{Keeper: k}
	l.self, _ = k.host.Self()
	record, err := k.disk.Load()
	if err != nil {
		k.cfg.Log.Error("cannot read the record of the third vote; this node cannot use the vote until it has reached its peer", "error", err)
	} else if slices.Contains(record.Nodes[:], l.self) {
		l.record = record
	}
	// The last process may have had a lease as an unsaved holder. This one tells no other stance until that has ended.
	if r := l.record; r.Series != 0 && r.Stance != Holder && !r.Tiebreak.Mode.StandsIn() {
		l.saving.retryAt = k.cfg.Now() + surveyOf(k.vote.Groups(), r.Voter()).promise
	}
	return l
}

// save makes r this node's record if it reaches the disk.
func (l *loop) save(r Record) bool {
	began := l.cfg.Now()
	if began < l.saving.retryAt {
		return false
	}
	if err := l.disk.Save(r); err != nil {
		if l.saving.fault == "" {
			l.cfg.Log.Error("cannot write the data directory", "error", err)
		}
		l.saving = saving{fault: display.Truncate(err.Error(), maxFault), retryAt: l.cfg.Now() + idlePoll}
		return false
	}
	l.record, l.rest = r, rest{}
	l.saving = saving{synced: true, took: l.cfg.Now() - began}
	return true
}

// enter starts round 0 of a newer pair. The previous third voter never replies again.
func (l *loop) enter(p state.Pair, groups map[string]Group) {
	if p.Series <= max(l.record.Series, l.lost) || !slices.Contains(p.Nodes[:], l.self) {
		return
	}
	// A group gets the third voter only after both nodes have saved its record. Starting again at
	// round 0 would forget a vote that was used or given.
	if len(surveyOf(groups, p.Voter()).paired) > 0 {
		l.lost = p.Series
		return
	}
	if l.save(Record{Pair: p, Position: Position{Stance: Shared}}) {
		l.register.stop()
		l.board.update(func(in *inputs) { in.preflight = Preflight{} })
		l.cfg.Log.Info("this node is one of a pair", "tiebreak", p.Tiebreak.String())
	}
}

// step runs one iteration, and returns the time until the next is due.
func (l *loop) step(ctx context.Context) time.Duration {
	s := l.host.State()
	l.enter(s.Pair, l.vote.Groups())
	if l.record.Series == 0 && l.lost == 0 {
		return time.Hour // Host.Changed announces a new pair
	}
	if l.record.Series != 0 && !l.saving.synced {
		l.save(l.record)
	}
	_, in, _ := l.board.read()
	seen := surveyOf(l.vote.Groups(), l.record.Voter())
	status := l.status(s, in, seen)
	next := wait.UntilAligned(idlePoll)
	if left := l.saving.retryAt - l.cfg.Now(); left > 0 {
		next = min(next, left)
	}
	if status.Active {
		next = min(next, l.decide(in, status, seen))
		status = l.status(s, in, seen)
	}
	// The grant comes first: the peer may exit as soon as it hears that this node holds the vote.
	l.grant(in)
	changed, tell := l.board.publish(status)
	if tell {
		wait.Notify(l.send)
	}
	if changed {
		l.host.StatusChanged()
		if status.Peer.Stopping {
			l.vote.Alarm() // the LAN's loop does not poll
		}
	}
	return min(next, l.useRegister(ctx, in, status, seen))
}

// decide applies the rules once, and returns when they are due again.
func (l *loop) decide(in inputs, status Status, seen survey) time.Duration {
	known := l.register.outcome()
	f := facts{own: l.record.Position, lower: l.record.Nodes[0] == l.self, cell: known.verdict, dismissed: in.dismissed == l.record.Series}
	if status.Recorded(l.record.Pair) {
		f.peer = status.Peer.Position
	}
	f.offers, f.keeps = place(circumstances{
		stopping: in.stopping, peerStopping: status.Peer.Stopping, inTouch: status.InTouch,
		followsOwner: status.FollowsOwner, peerOwns: seen.peerOwns, doubt: known.doubt && known.round == f.own.Round,
	})
	returning := f.own.Stance == Holder && !f.keeps
	f.returnable = l.prepareReturn(returning, in, seen)
	if next, reason := advance(f); next != f.own {
		if f.own.Stance == Holder {
			resting := l.withoutVote()
			resting.LAN = l.vote.Grant().LAN
			l.vote.Set(resting)
		}
		// The cell or the peer's record keeps the peer from this round's vote, whatever this disk says.
		entitled := f.own.Stance == Shared && next == Position{f.own.Round, Holder}
		if entitled && in.tried && !in.removed {
			saving := l.withoutVote()
			saving.Saving = true
			l.vote.Set(saving)
		}
		if l.save(Record{Pair: l.record.Pair, Position: next}) {
			l.cfg.Log.Info("the third vote has moved", "stance", next.Stance, "round", next.Round, "reason", reason)
			return 0
		}
		if entitled {
			l.record.Position = next
		}
	}
	if returning || seen.quiet {
		return seen.promise / busyShare
	}
	return idlePoll
}

// prepareReturn runs the rest, and reports whether the vote may be returned now.
func (l *loop) prepareReturn(wanted bool, in inputs, seen survey) bool {
	now, caughtUp := l.cfg.Now(), false
	if wanted {
		_, current := logsOf(l.vote.Groups(), l.host.State().Version)
		caughtUp = in.logs.covers(current)
		if !caughtUp && now >= l.askAt {
			l.askAt = now + seen.promise/busyShare
			wait.Notify(l.send)
		}
	}
	was := l.rest
	l.rest = l.rest.step(now, seen.promise, wanted, caughtUp)
	if l.rest.running && !was.running {
		l.grant(in)
		l.rest.since = l.cfg.Now() // the groups could use the vote until now
	}
	return caughtUp && !seen.retiming && l.rest.complete(now, seen.promise)
}

// grant tells the groups what the record permits. A new process first tries to reach its peer, which
// reveals a record that was restored from an old snapshot.
func (l *loop) grant(in inputs) {
	r := l.record
	if r.Series == 0 || in.removed {
		l.vote.Set(Grant{})
		return
	}
	sole := in.dismissed == r.Series && r.Stance == Holder && needsThirdVoter(surveyOf(l.vote.Groups(), r.Voter()).paired)
	outdated := in.peer.Series == r.Series && in.peer.Round > r.Round
	current := in.tried && !outdated
	holds := r.Stance == Holder && !l.rest.running && current
	g := l.withoutVote()
	g.LAN, g.Held, g.Unsaved = g.LAN && !sole, holds && l.saving.synced, holds && !l.saving.synced
	l.vote.Set(g)
}

// withoutVote returns the part of a Grant that follows from the pair alone.
func (l *loop) withoutVote() Grant {
	mode := l.record.Tiebreak.Mode
	return Grant{Voter: l.record.Voter(), LAN: mode.StandsIn(), LeaderDecides: mode == state.TiebreakRouted}
}

func (l *loop) status(s *state.State, in inputs, seen survey) Status {
	r := l.record
	out := Status{
		Peer: in.peer.Condition, PeerProcess: in.peer.Process, confirmed: in.confirmed,
		Own: Condition{Stopping: in.stopping, Preflight: in.preflight, Lost: l.lost, DiskFault: l.saving.fault, Sync: l.saving.took},
	}
	if l.saving.synced {
		out.Own.Series, out.Own.Position = r.Series, r.Position
	}
	if in.peer.Stopping {
		out.Own.Relieves = in.peer.Process
	}
	out.Active = len(seen.paired) > 0
	_, gone := s.Removed[r.Peer(l.self)]
	switch {
	case l.lost != 0 && l.lost == s.Pair.Series:
		out.Pair, out.PeerID = s.Pair, Record{Pair: s.Pair}.Peer(l.self)
	case out.Active || r.Pair == s.Pair && !gone:
		out.Pair, out.PeerID = r.Pair, r.Peer(l.self)
	}
	out.Complete = out.Active && seen.complete
	responds := !gone && !seen.quiet && !seen.blocked
	out.InTouch = out.Active && out.Recorded(r.Pair) && responds
	out.Away = gone || seen.silence >= seen.promise
	out.Blocked = seen.blocked
	out.Absent = gone || !seen.heard
	unusable := in.preflight.Fault != "" && in.peer.Preflight.Fault != ""
	out.FollowsOwner = r.Tiebreak.Mode != state.TiebreakRegister || unusable
	return out
}

// useRegister tells the claimant what the groups need, and returns when that changes.
func (l *loop) useRegister(ctx context.Context, in inputs, status Status, seen survey) time.Duration {
	r := l.record
	if status.Pair != r.Pair || r.Tiebreak.Mode != state.TiebreakRegister {
		l.register.stop()
		return idlePoll
	}
	if l.register.cancel == nil || l.register.reopen != in.reopen {
		l.openRegister(ctx, in.reopen)
	}
	d, next := demand{round: r.Round, markerFresh: seen.promise}, idlePoll
	now := l.cfg.Now()
	l.quietAt = cmp.Or(l.quietAt, now)
	if !seen.quiet {
		l.quietAt = 0
	}
	// The vote follows the owner only when both nodes have found the fault.
	faulty := in.peer.Preflight.Fault != ""
	if faulty && !l.register.peerFaulty {
		wait.Notify(l.recheck)
	}
	l.register.peerFaulty = faulty
	mayClaim := r.Stance == Shared && l.saving.synced
	mayOwn := !seen.blocked && !in.stopping && !in.removed
	if seen.quiet && mayClaim && mayOwn {
		fit, outdone := l.cfg.Fit()
		for _, v := range seen.paired {
			claimIn, prepare := urgency(v, fit, outdone, now-l.quietAt)
			d.prepare, d.claim = d.prepare || prepare, d.claim || claimIn <= 0
			if claimIn > 0 {
				next = min(next, claimIn)
			}
		}
	}
	if c := l.register.claimant; c != nil {
		c.want(d)
	}
	return next
}

func (l *loop) openRegister(ctx context.Context, reopen uint64) {
	l.register.stop()
	ctx, l.register.cancel = context.WithCancel(ctx)
	l.register.reopen = reopen
	p := l.record.Pair
	report := func(result Preflight) { l.Report(p.Series, result) }
	register, err := l.cfg.Open(p.Tiebreak.Register)
	if err != nil {
		report(PreflightOf(0, err))
		return
	}
	id, claim := l.host.Self()
	c := &claimant{
		register: limited{register}, pair: p, value: fmt.Sprintf("%s %d", id, claim), now: l.cfg.Now, report: report,
		wake: make(chan struct{}, 1), recheck: l.recheck, demand: demand{round: l.record.Round},
	}
	l.register.claimant = c
	l.register.running.Go(func() { c.run(ctx) })
}

// A registerSlot holds the claimant of the current pair.
type registerSlot struct {
	claimant *claimant          // nil if the register could not be opened
	cancel   context.CancelFunc // nil while the slot is empty
	reopen   uint64             // inputs.reopen when the slot was filled
	running  sync.WaitGroup
	// peerFaulty is set while the peer says that it cannot use the register.
	peerFaulty bool
}

func (s *registerSlot) outcome() (o outcome) {
	if s.claimant != nil {
		_, o = s.claimant.read()
	}
	return o
}

// stop empties the slot. It does not wait for the claimant, whose driver may hang.
func (s *registerSlot) stop() {
	if s.cancel != nil {
		s.cancel()
	}
	s.claimant, s.cancel = nil, nil
}
