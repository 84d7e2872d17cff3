package quorum

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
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

// A Watch logs, on every remaining node and once per change, that the cluster has no quorum
// and which voters are missing.
type Watch struct {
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

// NewWatch makes a watch that begins now. logger may not be nil.
func NewWatch(logger *slog.Logger) *Watch {
	return &Watch{log: logger, since: boottime.Now()}
}

// A poll is the result of polling the voters.
type poll struct {
	voters  int
	missing []string // voters that do not answer, by name
	led     bool     // some member knows a leader
	// standsIn means that this node serves without its peer. fix is what to do in a pair, or "".
	standsIn bool
	fix      string
}

// lost reports whether the voters that answer are fewer than a majority, and none knows a leader.
func (q poll) lost() bool { return 2*(q.voters-len(q.missing)) <= q.voters && !q.led }

// noneCan reports that no node can own: the answering voters know no leader, and the missing voters
// are not a majority.
func (q poll) noneCan() bool { return 2*len(q.missing) <= q.voters && !q.led }

func (q poll) String() string {
	switch {
	case q.led:
		return fmt.Sprintf("this node cannot hear the leader, although other members know one; %d of %d voters answer", q.voters-len(q.missing), q.voters)
	case !q.lost():
		return fmt.Sprintf("no leader, though %d of %d voters answer", q.voters-len(q.missing), q.voters)
	}
	return fmt.Sprintf("no quorum: %d of %d voters answer; missing: %s", q.voters-len(q.missing), q.voters, owner.ListOf(q.missing))
}

// plain is String for status, which avoids the terms of Raft.
func (q poll) plain() string {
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
func (q *Watch) led(now time.Duration, leader string) {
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

// Leaderless returns for how long there has been no leader.
func (q *Watch) Leaderless(now time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return now - q.since
}

// saw records a poll. It logs a changed result, and repeats a quorum loss every minute.
func (q *Watch) saw(now time.Duration, wall time.Time, s poll) {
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
func (q *Watch) Loss(now time.Duration) owner.QuorumLoss {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.now.Missing != nil {
		over := q.now
		over.Missing, over.Until = slices.Clone(over.Missing), now
		return over
	}
	return q.last
}

// State returns the current warning about a missing leader, or "", and whether no node can own.
func (q *Watch) State() (text string, noneCan bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.shown, q.noneCan
}

// Lost reports whether there is no quorum now.
func (q *Watch) Lost() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.now.Missing != nil
}
