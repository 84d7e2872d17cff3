package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// quorumPollEvery is how often a node without a leader polls the voters.
	quorumPollEvery = time.Second
	// leaderlessAfter is how long a missing leader is taken for an ordinary election. At least
	// three heartbeat timeouts are allowed.
	leaderlessAfter = time.Second
	// remindEvery is how often a node says again that there is no quorum.
	remindEvery = time.Minute
)

// A QuorumWatch logs, on every remaining node and once per change, that the cluster has no quorum
// and which voters are missing.
type QuorumWatch struct {
	log *slog.Logger

	mu sync.Mutex
	// since is when there was last a leader, or when the watch began.
	since time.Duration
	// logged is the last warning logged, or "" once there is a leader again. shown is its form for status.
	// noneCan is true if no node can own.
	logged   string
	shown    string
	loggedAt time.Duration
	noneCan  bool
	polledAt time.Duration
	now      owner.QuorumLoss // the current loss; Missing is nil if there is none
	last     owner.QuorumLoss // the last one that ended
}

// NewQuorumWatch makes a watch that begins now. logger may not be nil.
func NewQuorumWatch(logger *slog.Logger) *QuorumWatch {
	return &QuorumWatch{log: logger, since: boottime.Now()}
}

// A quorumPoll is the result of polling the voters.
type quorumPoll struct {
	voters  int
	missing []string // voters that do not answer, by name
	led     bool     // some member knows a leader
	// standsIn means that this node serves without its peer. fix is what to do in a pair, or "".
	standsIn bool
	fix      string
}

// lost reports whether the voters that answer are fewer than a majority, and none knows a leader.
func (q quorumPoll) lost() bool { return 2*(q.voters-len(q.missing)) <= q.voters && !q.led }

// noneCan reports that no node can own: the answering voters know no leader, and the missing voters
// are not a majority.
func (q quorumPoll) noneCan() bool { return 2*len(q.missing) <= q.voters && !q.led }

func (q quorumPoll) String() string {
	switch {
	case q.led:
		return fmt.Sprintf("this node cannot hear the leader, although other members know one; %d of %d voters answer", q.voters-len(q.missing), q.voters)
	case !q.lost():
		return fmt.Sprintf("no leader, though %d of %d voters answer", q.voters-len(q.missing), q.voters)
	}
	return fmt.Sprintf("no quorum: %d of %d voters answer; missing: %s", q.voters-len(q.missing), q.voters, owner.ListOf(q.missing))
}

// plain is String for status, which avoids the terms of Raft.
func (q quorumPoll) plain() string {
	answer := fmt.Sprintf("%d of %d nodes answer", q.voters-len(q.missing), q.voters)
	switch {
	case q.led:
		return "this node cannot hear the node that the others have chosen; " + answer
	case !q.lost():
		return "the nodes have not agreed on an owner, though " + answer
	}
	return fmt.Sprintf("no quorum: %s; missing: %s", answer, owner.ListOf(q.missing))
}

// led notes at now that there is a leader.
func (q *QuorumWatch) led(now time.Duration, leader string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.logged != "" {
		q.log.Warn("there is a leader again", "leader", leader, "after", owner.RoundTime(now-q.since))
	}
	if q.now.Missing != nil {
		q.now.Until = now
		q.last, q.now = q.now, owner.QuorumLoss{}
	}
	q.since, q.logged, q.shown, q.noneCan = now, "", "", false
}

// leaderless returns for how long there has been no leader.
func (q *QuorumWatch) leaderless(now time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return now - q.since
}

// saw records a poll. It logs a changed result, and repeats a quorum loss every minute.
func (q *QuorumWatch) saw(now time.Duration, wall time.Time, s quorumPoll) {
	slices.Sort(s.missing)
	q.mu.Lock()
	defer q.mu.Unlock()
	if text := s.String(); text != q.logged || s.lost() && now-q.loggedAt >= remindEvery {
		q.logged, q.shown, q.loggedAt, q.noneCan = text, s.plain(), now, s.noneCan()
		attrs := []any{"without_a_leader_for", owner.RoundTime(now - q.since)}
		if s.lost() {
			attrs = append(attrs, "hint", cmp.Or(s.fix, verdict.NoQuorumFix.String()))
		}
		q.log.Warn(text, attrs...)
	}
	if !s.lost() {
		return
	}
	if q.now.Missing == nil {
		q.now, q.polledAt = owner.QuorumLoss{At: wall.Add(q.since - now), Since: q.since}, q.since
	}
	if s.standsIn {
		q.now.StoodIn += now - q.polledAt
	}
	q.polledAt = now
	// Record every voter that was missing at any time during the loss.
	q.now.Missing = slices.Compact(slices.Sorted(slices.Values(slices.Concat(q.now.Missing, s.missing))))
}

// Loss returns the last quorum loss. A loss in progress is returned as ending now, because the
// caller is the leader of the first term after it. now is as boottime.Now.
func (q *QuorumWatch) Loss(now time.Duration) owner.QuorumLoss {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.now.Missing != nil {
		over := q.now
		over.Missing, over.Until = slices.Clone(over.Missing), now
		return over
	}
	return q.last
}

// state returns the current warning about a missing leader, or "", and whether no node can own.
func (q *QuorumWatch) state() (text string, noneCan bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.shown, q.noneCan
}

// lost reports whether there is no quorum now.
func (q *QuorumWatch) lost() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.now.Missing != nil
}

// WatchQuorum polls the voters while there is no leader, and has a quorum loss recorded in the
// history when it ends. It returns when ctx ends.
func (srv *Server) WatchQuorum(ctx context.Context) {
	ticks := wait.NewTicker(quorumPollEvery)
	defer ticks.Stop()
	reported := boottime.Now()
	for {
		changed := srv.Node.Changed()
		s, standing := srv.Node.LastKnownState(), srv.defaultRaft().Status()
		_, successor := srv.Node.Epoch()
		_, member := s.Nodes[srv.Node.Self().NodeID]
		switch now := boottime.Now(); {
		case successor != nil: // the cluster goes on without this node
		case !s.Founded() || !member || standing.Leading || standing.LeaderID != "":
			srv.Quorum.led(now, owner.NameOf(s, standing.LeaderID))
			if standing.LeaderID == "" {
				break
			}
			srv.commitUndrain(ctx)
			if last := srv.Quorum.Loss(now); last.Missing != nil && last.Until > reported && srv.reportLoss(ctx, s, last) {
				reported = last.Until
			}
		case srv.Quorum.leaderless(now) > max(leaderlessAfter, 3*s.Heartbeat.Promise()):
			srv.pollVoters(ctx, s)
		}
		for waiting := true; waiting; {
			select {
			case <-ticks.C:
				waiting = false
			case <-changed:
				changed = srv.Node.Changed()
				// Stop waiting when the leader changes, so that no change is missed.
				waiting = srv.defaultRaft().Status().LeaderID == standing.LeaderID
			case <-ctx.Done():
				return
			}
		}
	}
}

func (srv *Server) pollVoters(ctx context.Context, s *state.State) {
	answers, led := srv.Node.ProbeAll(ctx)
	if srv.defaultRaft().Status().LeaderID != "" || ctx.Err() != nil {
		return
	}
	poll := quorumPoll{led: led, standsIn: srv.standsIn()}
	if alone := srv.refuseAlone(); alone != nil {
		poll.fix = alone.Hint
	}
	for _, id := range voterIDs(srv.Node.Suffrages()) {
		poll.voters++
		if !answers[id] {
			poll.missing = append(poll.missing, owner.NameOf(s, id))
		}
	}
	srv.Quorum.saw(boottime.Now(), time.Now(), poll)
}

// reportLoss asks the leader to record a loss. It returns false if the call should be retried.
func (srv *Server) reportLoss(ctx context.Context, s *state.State, l owner.QuorumLoss) bool {
	// A node that goes on serving writes the entry of its takeover, which says more. Until then it may still yield.
	if l.StoodIn > 0 && srv.owns() {
		return !slices.ContainsFunc(srv.groups(), func(t GroupView) bool {
			view := t.Owner.View()
			return view.Owning && view.Unrecorded != nil
		})
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := askLeader(ctx, srv, api.PathLoss, api.LossRequest{At: l.At, For: l.Until - l.Since, Missing: l.Missing, StoodIn: l.StoodIn}, srv.noteLoss)
	if err != nil {
		srv.Log.Debug("the loss of the quorum is not in the history", "error", err)
	}
	return err == nil || refusedForGood(err)
}

// refusedForGood reports whether retrying a report of a loss cannot succeed.
func refusedForGood(err error) bool {
	refused, ok := errors.AsType[*state.Refusal](err)
	return ok && slices.Contains([]string{state.CodeBadRequest, state.CodeNotFound, state.CodeNotMember, state.CodeRemoved}, refused.Code)
}

// noteLoss records a quorum loss once. A partitioned node cannot tell its partition from a loss,
// but the leader can if it was running at the time.
func (srv *Server) noteLoss(ctx context.Context, in api.LossRequest) (api.Done, error) {
	srv.changing.Lock()
	defer srv.changing.Unlock()
	s := srv.Node.State()
	own := srv.Quorum.Loss(boottime.Now())
	if srv.Started.After(in.At) || in.StoodIn > 0 {
		own = owner.QuorumLoss{At: in.At, Until: in.For, Missing: in.Missing} // this daemon cannot know better
	}
	move, err := lossMove(s, state.DefaultGroup, in, own, time.Now())
	if err != nil || move.Group == "" {
		return api.Done{}, err
	}
	return api.Done{}, srv.Node.Apply(ctx, state.Command{Move: &move})
}

// lossSlack is the clock difference up to which two nodes' reports describe the same loss.
const lossSlack = 10 * time.Second

// lossMove returns the history entry for a quorum loss. It returns the zero Move if the loss is
// already recorded, or if there was a quorum. own is the leader's own last loss.
func lossMove(s *state.State, group string, in api.LossRequest, own owner.QuorumLoss, now time.Time) (state.Move, error) {
	end := in.At.Add(in.For)
	// The clock of a leader that was paused may lag by all the time in which its peer stood in.
	inFuture := end.After(now.Add(lossSlack + in.StoodIn))
	if in.For <= 0 || inFuture || len(in.Missing) == 0 {
		return state.Move{}, state.Refuse(state.CodeBadRequest, "", "a quorum loss must be in the past and name at least one missing node")
	}
	for _, name := range in.Missing {
		if _, ok := s.NodeByName(name); !ok {
			return state.Move{}, state.Refuse(state.CodeNotFound, "", "no node %.80s", name)
		}
	}
	if own.Missing == nil || own.At.After(end.Add(lossSlack)) || own.At.Add(own.Until-own.Since).Before(in.At.Add(-lossSlack)) {
		return state.Move{}, nil
	}
	var before state.Move
	for _, m := range s.Moves {
		switch {
		case m.Group != group, outage.Is(m), outage.IsVRRP(m), outage.IsOverlap(m), outage.IsLate(m), cause.Of(m.Reason) == cause.Restart:
		case m.Loss:
			if m.At.After(in.At.Add(-lossSlack)) && m.At.Before(end) {
				return state.Move{}, nil
			}
		case m.At.Before(in.At):
			before = m
		case m.To != "" && m.At.Before(end.Add(-lossSlack/10)):
			return state.Move{}, nil // a node took the addresses, which needs a quorum
		}
	}
	length, missing := display.Duration(owner.RoundTime(in.For)), owner.ListOf(in.Missing)
	reason := fmt.Sprintf("quorum lost for %s: %s did not answer", length, missing)
	if in.StoodIn > 0 {
		reason = fmt.Sprintf("%s did not answer for %s; its peer stood in for about %s", missing, length, display.Duration(in.StoodIn.Round(time.Second)))
	}
	return state.Move{Group: group, Term: before.Term, From: before.To, At: in.At, Loss: true, Reason: reason}, nil
}
