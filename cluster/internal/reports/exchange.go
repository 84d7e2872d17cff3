package reports

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// Path is where the leader takes reports.
	Path = "/peer/report"
	// Fresh is the age up to which a report shows that a node is alive.
	Fresh = 3 * Interval
	// Interval is how often a node reports if nothing changes.
	Interval = time.Second
	// reportAgain is the first retry delay if the leader was not ready. It doubles up to
	// Interval.
	reportAgain = 20 * time.Millisecond
	// reportSpacing is the minimum time between two reports, per ownership group. A report covers
	// all groups and wakes their owners on all nodes. One report for each group that fails over
	// would cost more than the elections.
	reportSpacing = time.Millisecond
	// reportPatience is how long a report may take before a change of leader cancels it.
	reportPatience = 50 * time.Millisecond
	// reportLag is how many applied entries may wait for the next report. A leader tolerates twice as many.
	reportLag = 8
	// callTimeout limits one report or push.
	callTimeout = 2 * time.Second
)

// Options configures an Exchange.
type Options struct {
	// Self is this node's ID, and Advertise returns its address.
	Self      string
	Witness   bool
	Advertise func() string
	// Describe returns the part of this node's next report that the Exchange does not know itself.
	Describe func() Report
	// Group returns a running group or nil. Groups returns all of them, the default group first.
	Group  func(id string) *group.Group
	Groups func() []*group.Group
	// Changed tells of a new leader, and is notified of news in a report.
	Changed *group.Broadcast
	Log     *slog.Logger

	Client *port.Client
	// Leader returns the default group's leader, or empty strings. FindLeader then asks the other nodes.
	Leader     func() (id, address string)
	FindLeader func(context.Context) (id, address string)
	// Unreachable reports whether a member does not reply to beats.
	Unreachable func(id string) bool
	// Believed refuses the request of a process that is fenced out.
	Believed func(context.Context) error

	// Received is called with each report of another node. direct means that it is from that node itself.
	Received func(r Report, direct bool) (news bool)
	// Stored is called on the leader when a report is in its table.
	Stored func()
	// Accepted is called when a leader has this node's report, and Failed when the call to it has failed.
	Accepted func()
	Failed   func(error)
}

// An Exchange sends this node's reports, and fills its Table with those of all nodes.
type Exchange struct {
	*Table
	opts Options
	// kick wakes Run, and pushDue wakes RunPushes.
	kick, pushDue chan struct{}

	// These fields belong to Run.
	pace    pace
	unheard unheardSince
}

// New returns an Exchange without reports.
func New(o Options) *Exchange {
	return &Exchange{Table: newTable(boottime.Now), opts: o, kick: make(chan struct{}, 1), pushDue: make(chan struct{}, 1), unheard: make(unheardSince)}
}

// main returns the default group, whose leader relays the reports.
func (e *Exchange) main() *group.Group { return e.opts.Group(state.DefaultGroup) }

// Wake sends this node's report without waiting for its interval.
func (e *Exchange) Wake() { wait.Notify(e.kick) }

// SetLeaving announces the member that this leader is removing. "" ends that.
func (e *Exchange) SetLeaving(nodeID string) {
	e.mu.Lock()
	e.own.Leaving = nodeID
	e.mu.Unlock()
	e.Wake()
}

// SetHealth replaces this node's health report, and sends it at once if it has changed.
func (e *Exchange) SetHealth(health json.RawMessage) {
	e.mu.Lock()
	same := bytes.Equal(e.own.Health, health)
	e.own.Health = health
	e.mu.Unlock()
	if !same {
		e.Wake()
		wait.Notify(e.pushDue)
	}
}

// Run sends this node's report to the leader until ctx ends.
func (e *Exchange) Run(ctx context.Context) {
	ticks := wait.NewTicker(Interval)
	defer ticks.Stop()
	var pause time.Duration
	from := e.opts.Advertise()
	for {
		changed := e.opts.Changed.Wait()
		if now := e.opts.Advertise(); now != from {
			from, pause = now, 0 // the calls from the old address say nothing about the new one
		}
		known, _ := e.main().Leader() // read first, so that a leader elected meanwhile gets a report at once
		again := make(<-chan time.Time)
		if e.reportWhile(ctx, known) {
			pause = 0
		} else {
			pause = backoff.Next(pause, reportAgain, Interval)
			again = time.After(pause)
		}
		if groups := len(e.main().State().Groups); groups > 0 {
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
			case <-e.kick:
				waiting = false
			case <-changed:
				// Of all changes, only a new leader calls for a report.
				changed = e.opts.Changed.Wait()
				id, _ := e.main().Leader()
				waiting = id == known
			case <-ctx.Done():
				return
			}
		}
	}
}

// reportWhile calls ReportOnce, but cancels it soon after a node other than known becomes leader.
// Otherwise a leader that lost power would delay the report to its successor by callTimeout.
func (e *Exchange) reportWhile(ctx context.Context, known string) (heard bool) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	// Not at once: cancelling a call closes its connection, which the next transfer needs.
	watch := time.AfterFunc(reportPatience, func() {
		defer close(ended)
		for ctx.Err() == nil {
			changed := e.opts.Changed.Wait()
			if id, _ := e.main().Leader(); id != "" && id != known {
				cancel()
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	heard = e.ReportOnce(ctx)
	if cancel(); !watch.Stop() {
		<-ended
	}
	return heard
}

// ReportOnce is one round of Run. It sends this node's report to the leader, if there is one. It returns false if the call
// failed, or the leader was just elected and does not accept reports yet. The report must then be
// retried soon, or that leader would decide by old reports.
func (e *Exchange) ReportOnce(ctx context.Context) (heard bool) {
	leading, own := e.main().Status().Leading, e.opts.Describe()
	own.NodeID, own.Address, own.Unheard = e.opts.Self, e.opts.Advertise(), e.findUnheard()
	e.mu.Lock()
	// The clock orders this health report among the pushes, so both are read under one lock.
	own.Health, own.Leaving, own.Clock = e.own.Health, e.own.Leaving, time.Now()
	e.own = own
	if leading {
		e.ownOffset = 0
	}
	offset := e.ownOffset
	e.mu.Unlock()
	now := e.now()
	own.Stamp = e.pace.stamp(own, now)
	if e.Put(Seen{Report: own, ClockOffset: offset, Direct: true}) {
		e.opts.Changed.Notify()
	}
	if leading {
		e.acceptedBy(own.NodeID)
		if e.main().State().Founded() {
			e.opts.Accepted() // otherwise the phase says why the bootstrap is pending
		}
		e.opts.Stored()
		return true
	}
	id, address := e.opts.Leader()
	if !e.pace.sends(now, e.inStep(id) && !e.opts.Unreachable(id) && e.main().State().Heartbeat.Promise() <= StampsUpTo) {
		return true
	}
	return e.sendReport(ctx, own, id, address)
}

// sendReport is the part of ReportOnce that calls the leader, which is "" if unknown.
func (e *Exchange) sendReport(ctx context.Context, own Report, id, address string) (heard bool) {
	e.acceptedBy("") // until the call has succeeded
	if id == "" {
		id, address = e.opts.FindLeader(ctx)
	}
	if address == "" || id == e.opts.Self {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var got reportAnswer
	if err := e.opts.Client.CallNode(ctx, id, address, Path, own, &got); err != nil {
		e.opts.Log.Debug("cannot report to the leader", "leader", address, "error", err)
		e.opts.Failed(err)
		refused, ok := errors.AsType[*state.Refusal](err)
		return ok && refused.Code != state.CodeNotLeader
	}
	e.acceptedBy(id)
	e.opts.Accepted()
	news := false
	for _, r := range got.Reports {
		if r.NodeID == e.opts.Self {
			e.mu.Lock()
			e.ownOffset = r.ClockOffset
			e.mu.Unlock()
			continue
		}
		news = e.Put(r) || news
		news = e.opts.Received(r.Report, false) || news
	}
	if news {
		e.opts.Changed.Notify()
	}
	return true
}

// Handle serves Path, as the leader.
func (e *Exchange) Handle(ctx context.Context, r Report) (any, error) {
	if peer := port.PeerFromContext(ctx); peer != r.NodeID {
		return nil, state.Refuse(state.CodeBadRequest, "", "node %s sent a report in the name of node %s", peer, r.NodeID)
	}
	if !e.main().Status().Leading {
		return nil, state.Refuse(state.CodeNotLeader, "", "this node is not the leader")
	}
	s := e.main().State()
	if _, ok := s.Nodes[r.NodeID]; !ok {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", r.NodeID)
	}
	if err := e.opts.Believed(ctx); err != nil {
		return nil, err
	}
	if err := Check(r); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "report of node %s: %s", s.Nodes[r.NodeID].Name, err)
	}
	e.opts.Received(r, true)
	offset := time.Duration(0)
	if !r.Clock.IsZero() {
		offset = time.Until(r.Clock)
	}
	if e.Put(Seen{Report: r, ClockOffset: offset, Direct: true}) {
		e.opts.Changed.Notify()
	}
	e.opts.Stored()
	return reportAnswer{Reports: boundHealth(e.Relayed())}, nil
}
