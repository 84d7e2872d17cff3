package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// reportInterval is how often a node reports if nothing changes.
	reportInterval = time.Second
	// reportAgain is the first retry delay if the leader was not ready. It doubles up to
	// reportInterval.
	reportAgain = 20 * time.Millisecond
	// reportSpacing is the minimum time between two reports, per ownership group. A report covers
	// all groups and wakes their owners on all nodes. One report for each group that fails over
	// would cost more than the elections.
	reportSpacing = time.Millisecond
	// reportPatience is how long a report may take before a change of leader cancels it.
	reportPatience = 50 * time.Millisecond
	// reportLag is how many applied entries may wait for the next report. A leader tolerates twice as many.
	reportLag = 8
	// callTimeout limits one call of the node API.
	callTimeout = 2 * time.Second
)

// A reportTable holds the newest report of every node.
type reportTable struct {
	now     func() time.Duration
	pushDue chan struct{} // wakes keepPushing
	pace    reportPace    // belongs to keepReporting

	mu     sync.Mutex
	own    Report
	seen   map[string]seenAt
	pushed map[string]pushedAt
	stamps stamps
	// ownOffset is how far this node's wall clock is ahead of the leader's, by its last reply.
	ownOffset time.Duration
}

type seenAt struct {
	report SeenReport
	at     time.Duration
}

func newReportTable(now func() time.Duration) *reportTable {
	return &reportTable{now: now, pushDue: make(chan struct{}, 1), seen: make(map[string]seenAt), pushed: make(map[string]pushedAt)}
}

// put stores a report, and reports whether it has changed in a way that calls for action.
func (t *reportTable) put(r SeenReport) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, ok := t.seen[r.NodeID]
	at := t.now() - r.Age
	// A stamp that was delayed may date a report slightly after its successor.
	if ok && old.at > at && (r.Stamp == old.report.Stamp || !r.Clock.After(old.report.Clock)) {
		return false
	}
	t.seen[r.NodeID] = seenAt{r, at}
	caughtUp := r.Applied > old.report.Applied+reportLag
	hasNews := !bytes.Equal(old.report.Health, r.Health) || old.report.Address != r.Address || old.report.Leaving != r.Leaving
	return !ok || caughtUp || hasNews
}

// all returns the reports, sorted by node ID.
func (t *reportTable) all() []SeenReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	out := make([]SeenReport, 0, len(t.seen))
	for _, s := range t.seen {
		s.report.Age = now - s.at
		out = append(out, s.report)
	}
	slices.SortFunc(out, func(a, b SeenReport) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}

// understate reports whether this node's last report is so far behind a version that a leader may not hand over to it.
func (t *reportTable) understate(version uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return version > t.own.Applied+reportLag
}

// keepOnly drops the reports of nodes that are no longer members.
func (t *reportTable) keepOnly(nodes map[string]state.NodeRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.seen, func(id string, _ seenAt) bool { _, ok := nodes[id]; return !ok })
}

// SetHealth replaces this node's health report, and sends it at once if it has changed.
func (n *Node) SetHealth(hint json.RawMessage) {
	n.reports.mu.Lock()
	same := bytes.Equal(n.reports.own.Health, hint)
	n.reports.own.Health = hint
	n.reports.mu.Unlock()
	if !same {
		n.wake()
		wait.Notify(n.reports.pushDue)
	}
}

// Reports returns the newest report of every node, as received from the leader or from that node.
func (n *Node) Reports() []SeenReport {
	return n.reports.withOwnHint(n.reports.withPushes(n.reports.all()))
}

// withOwnHint gives this node's report its newest hint. The table gets that hint only with the next
// report, which can wait for a call to a dead leader.
func (t *reportTable) withOwnHint(reports []SeenReport) []SeenReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, r := range reports {
		if r.NodeID == t.own.NodeID {
			reports[i].Health = t.own.Health
		}
	}
	return reports
}

func (n *Node) wake() {
	select {
	case n.kick <- struct{}{}:
	default: // a wake-up is pending already
	}
}

// keepReporting sends this node's report to the leader.
func (n *Node) keepReporting(ctx context.Context) {
	ticks := wait.NewTicker(reportInterval)
	defer ticks.Stop()
	var pause time.Duration
	from := n.Advertise()
	for {
		changed := n.Changed()
		if now := n.Advertise(); now != from {
			from, pause = now, 0 // the calls from the old address say nothing about the new one
		}
		known, _ := n.group.Leader() // read first, so that a leader elected meanwhile gets a report at once
		again := make(<-chan time.Time)
		if n.reportWhile(ctx, known) {
			pause = 0
		} else {
			pause = backoff.Next(pause, reportAgain, reportInterval)
			again = time.After(pause)
		}
		if groups := len(n.State().Groups); groups > 0 {
			select {
			case <-time.After(time.Duration(groups) * reportSpacing):
			case <-ctx.Done():
				return
			}
		}
		for waiting := true; waiting; {
			select {
			case <-ticks.C:
				waiting = false
			case <-again:
				waiting = false
			case <-n.kick:
				waiting = false
			case <-changed:
				// Of all changes, only a new leader calls for a report.
				changed = n.Changed()
				id, _ := n.group.Leader()
				waiting = id == known
			case <-ctx.Done():
				return
			}
		}
	}
}

// reportWhile calls report, but cancels it soon after a node other than known becomes leader.
// Otherwise a leader that lost power would delay the report to its successor by callTimeout.
func (n *Node) reportWhile(ctx context.Context, known string) (heard bool) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	// Not at once: cancelling a call closes its connection, which the next transfer needs.
	watch := time.AfterFunc(reportPatience, func() {
		defer close(ended)
		for ctx.Err() == nil {
			changed := n.Changed()
			if id, _ := n.group.Leader(); id != "" && id != known {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	heard = n.report(ctx)
	if cancel(); !watch.Stop() {
		<-ended
	}
	return heard
}

// report sends this node's report to the leader, if there is one. It returns false if the call
// failed, or the leader was just elected and does not accept reports yet. The report must then be
// retried soon, or that leader would decide by old reports.
func (n *Node) report(ctx context.Context) (heard bool) {
	applied, leading := n.persisted.reported.Load(), n.group.Status().Leading
	disk, unheard, auto := n.DiskHealth(), n.findUnheard(), n.updateAutoHeartbeat()
	var wanted time.Duration
	if n.opts.WantedHeartbeat != nil {
		wanted = n.opts.WantedHeartbeat()
	}
	n.reports.mu.Lock()
	n.reports.own.Disk, n.reports.own.Unheard = disk, unheard
	n.reports.own.NodeID = n.opts.Identity.NodeID
	n.reports.own.Address = n.Advertise()
	n.reports.own.Applied = applied
	n.reports.own.MinHeartbeat, n.reports.own.Auto = max(n.opts.MinHeartbeat, auto.Floor, wanted), auto
	n.reports.own.Level = state.FeatureLevel
	n.reports.own.Clock = time.Now()
	n.reports.own.Run = n.holders.Run
	n.reports.own.At = n.group.Position()
	n.reports.own.StateIndex, n.reports.own.StateHash = n.diverged.Newest()
	if secret := n.Secret(); secret.Generation() > 0 {
		n.reports.own.Secret, n.reports.own.OldSecret = secret.Fingerprint(), n.trust.acceptsOld()
	}
	if leading {
		n.reports.ownOffset = 0
	}
	own, offset := n.reports.own, n.reports.ownOffset
	n.reports.mu.Unlock()
	now := n.reports.now()
	own.Stamp = n.reports.pace.stamp(own, now)
	if n.reports.put(SeenReport{Report: own, ClockOffset: offset, Direct: true}) {
		n.changed.Notify()
	}
	if leading {
		n.reports.acceptedBy(own.NodeID)
		if n.State().Founded() {
			n.setPhase("") // otherwise the phase says why the bootstrap is pending
		}
		n.reconcileSoon()
		return true
	}
	id, address := n.leader()
	if !n.reports.pace.sends(now, n.reports.inStep(id) && !n.beats.Unreachable(id) && n.State().Heartbeat.Promise() <= stampsUpTo) {
		return true
	}
	return n.sendReport(ctx, own, id, address)
}

// sendReport is the part of report that calls the leader, which is "" if unknown.
func (n *Node) sendReport(ctx context.Context, own Report, id, address string) (heard bool) {
	n.reports.acceptedBy("") // until the call has succeeded
	if id == "" {
		id, address = n.findLeader(ctx)
	}
	if address == "" || id == n.opts.Identity.NodeID {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var got reportAnswer
	if err := n.client.CallNode(ctx, id, address, pathReport, own, &got); err != nil {
		n.log.Debug("cannot report to the leader", "leader", address, "error", err)
		n.notBelieved(err)
		refused, ok := errors.AsType[*state.Refusal](err)
		return ok && refused.Code != state.CodeNotLeader
	}
	n.reports.acceptedBy(id)
	n.setPhase("")
	news := false
	for _, r := range got.Reports {
		if r.NodeID == n.opts.Identity.NodeID {
			n.reports.mu.Lock()
			n.reports.ownOffset = r.ClockOffset
			n.reports.mu.Unlock()
			continue
		}
		news = n.reports.put(r) || news
		if r.Address != "" {
			n.heardOf(map[string]string{r.NodeID: r.Address})
		}
		news = n.reported(r.Report) || news
	}
	if news {
		n.changed.Notify()
	}
	return true
}

// reported records what a report says about its node's log and state.
func (n *Node) reported(r Report) (news bool) {
	if r.Run.Boot != "" {
		n.holders.Acknowledged(r.NodeID, r.Run.Boot, identity.Position{Index: r.Applied})
	}
	news = n.diverged.Compare(r.NodeID, n.nameOf(r.NodeID), r.StateIndex, r.StateHash)
	if news {
		group.Signal(n.findings.changed)
	}
	return news
}

// handleReport is the leader's side of a report.
func (n *Node) handleReport(ctx context.Context, r Report) (any, error) {
	if peer := port.PeerFromContext(ctx); peer != r.NodeID {
		return nil, state.Refuse(state.CodeBadRequest, "", "node %s sent a report in the name of node %s", peer, r.NodeID)
	}
	if !n.group.Status().Leading {
		return nil, state.Refuse(state.CodeNotLeader, "", "this node is not the leader")
	}
	s := n.State()
	if _, ok := s.Nodes[r.NodeID]; !ok {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", r.NodeID)
	}
	if err := n.believed(ctx); err != nil {
		return nil, err
	}
	if err := checkReport(r); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "report of node %s: %s", n.nameOf(r.NodeID), err)
	}
	n.reported(r)
	n.said(r.NodeID, r.Address)
	offset := time.Duration(0)
	if !r.Clock.IsZero() {
		offset = time.Until(r.Clock)
	}
	if n.reports.put(SeenReport{Report: r, ClockOffset: offset, Direct: true}) {
		n.changed.Notify()
	}
	n.reconcileSoon()
	return reportAnswer{Reports: boundHints(n.reports.all())}, nil
}

const (
	// maxHint limits one node's health report in bytes, and maxHints all of them together. The
	// leader's reply must stay far below MaxBody.
	maxHint  = 256 << 10
	maxHints = 1 << 20
	// maxFault limits the text of a disk fault, which has a path, and maxID the ID of a node or group.
	maxFault, maxID = 8 << 10, 128
)

// checkReport validates a report.
func checkReport(r Report) error {
	// Go can parse times that it cannot encode, and the report goes into the reply to every member.
	_, badClock := r.Clock.MarshalJSON()
	switch {
	case len(r.Health) > maxHint:
		return fmt.Errorf("a health report of %d bytes; the limit is %d", len(r.Health), maxHint)
	case r.MinHeartbeat < 0 || r.MinHeartbeat > state.MaxHeartbeat:
		return fmt.Errorf("min_heartbeat %s: must be 0 to %gs", r.MinHeartbeat, state.MaxHeartbeat.Seconds())
	case r.Applied > identity.MaxTerm || r.StateIndex > identity.MaxTerm || !r.At.Sane() || !r.Run.Start.Sane() || r.Run.Generation > identity.MaxTerm:
		return errors.New("a log entry or term is out of range")
	case len(r.StateHash) > 64 || len(r.Run.Boot) > 64 || len(r.Secret) > 64:
		return errors.New("a hash is too long")
	case len(r.Disk.Fault) > maxFault || len(r.Leaving) > maxID || len(r.Unheard) > state.MaxNodes ||
		slices.ContainsFunc(r.Unheard, func(u Unheard) bool { return len(u.Node) > maxID || len(u.Group) > maxID }):
		return errors.New("a text or list is too long")
	case badClock != nil:
		return fmt.Errorf("its clock: %w", badClock)
	case r.Address != "":
		return errors.Join(state.CheckAddress(r.Address), r.Auto.check())
	}
	return r.Auto.check()
}

// boundHints drops the largest health reports until the rest fit into maxHints.
func boundHints(reports []SeenReport) []SeenReport {
	for {
		sum, largest := 0, -1
		for i, r := range reports {
			sum += len(r.Health)
			if largest < 0 || len(r.Health) > len(reports[largest].Health) {
				largest = i
			}
		}
		if sum <= maxHints {
			return reports
		}
		reports[largest].Health = nil
	}
}
