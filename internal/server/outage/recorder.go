// Package outage adds to the history what happened to the services. Each node watches, and the leader writes.
package outage

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// outagePoll is how often an outage is polled while it lasts.
	outagePoll = 250 * time.Millisecond
	// explainWithin is for how long after a move its cause is awaited, and recordWithin limits a write to the history.
	explainWithin, recordWithin = 30 * time.Second, 5 * time.Second
)

// A Group is an ownership group as this node sees it now.
type Group struct {
	ID, Name string
	State    *state.State
	// Last is the last move, including one that a stand-in has not recorded yet.
	Last state.Move
	// Awaits reports whether the ownership loop will write a takeover itself, once this node leads.
	Awaits func(state.Move) bool
	// Leading and StandIn are as in group.Status.
	Leading, StandIn bool
	Leader           string // node ID, or ""
	Apply            func(context.Context, state.Command) error
}

// A Source is what this node knows about its cluster.
type Source struct {
	Self     string // node ID
	Routers  func() []api.VirtualRouter
	Changed  func() <-chan struct{}
	Cluster  func() *state.State
	Groups   func() []Group
	Reports  func() map[string]health.Seen
	Problems func() []api.Problem
	Writable func() bool // this node's disk
	Offer    func(ctx context.Context, leader string, o Offer) error
}

type recorder struct {
	Source
	outages *Log
	log     *slog.Logger
	// failing has the last sighting of each group's outage that still lasts.
	failing map[string]sighting
	// explained is the sequence number of each group's last move whose cause is known.
	explained map[string]uint64
	takeovers map[string]takeover // by the group's ID
	// offered is the end of the last outage that a leader was offered, likewise.
	offered map[string]time.Time
	calms   map[string]calm // likewise
}

// A sighting is a poll that has found an outage on a node.
type sighting struct {
	node string
	at   time.Time
}

// Record keeps the history of the services until ctx ends.
func (l *Log) Record(ctx context.Context, from Source, log *slog.Logger) {
	r := recorder{Source: from, outages: l, log: log, explained: make(map[string]uint64), takeovers: make(map[string]takeover), offered: make(map[string]time.Time)}
	r.calms = make(map[string]calm)
	defer l.close()
	for ctx.Err() == nil {
		changed, reports := r.Changed(), r.Reports()
		var again <-chan time.Time
		r.observe(reports)
		polling := len(r.failing) > 0
		for _, t := range r.Groups() {
			polling = polling || t.StandIn // a stand-in signals its own report only after a call to its dead peer
			r.explainMove(ctx, t, reports)
			measuring, hybrid := r.followTakeover(t, reports), r.followVRRP(ctx, t)
			backlog := r.recordBacklog(ctx, t, reports)
			r.recordOverlap(ctx, t, reports)
			if pending := r.record(ctx, t); pending || backlog || measuring || hybrid {
				again = time.After(time.Second)
			}
		}
		l.saveChanges()
		if wait.Sleep(ctx, outagePoll) == nil && !polling {
			select {
			case <-changed:
			case <-again:
			case <-ctx.Done():
			}
		}
	}
}

// observe notes the outages that the status shows.
func (r *recorder) observe(reports map[string]health.Seen) {
	before, now := r.failing, time.Now()
	r.failing = make(map[string]sighting)
	var problems []api.Problem
	strayed := anyStrayed(reports)
	if strayed || anyTrouble(reports) {
		problems = r.Problems()
	}
	for _, p := range problems {
		isOutage := verdict.ServiceOutage(p) || strayed && verdict.DeliveryOutage(p)
		for _, group := range p.Groups {
			if _, noted := r.failing[group]; noted || !isOutage {
				continue
			}
			last, lasts := before[group]
			from := last.at
			switch {
			case lasts:
			case verdict.PortOutage(p):
				from = now.Add(-knock.ClosedAfter)
			default:
				t := r.group(group)
				from = r.timesOf(p.Node, t, reports).beginning(now, p.Node, t)
			}
			r.outages.add(outage{group: group, node: p.Node, reason: p.Text, from: from, until: now})
			r.failing[group] = sighting{p.Node, now}
		}
	}
	for group, last := range before {
		if _, lasts := r.failing[group]; lasts {
			continue
		}
		t := r.group(group)
		if at, known := r.timesOf(last.node, t, reports).end(now, last.node, t); known {
			r.outages.end(group, last.node, at)
		}
	}
}

// anyTrouble reports whether a service is down or a port closed. It costs far less than the status.
func anyTrouble(reports map[string]health.Seen) bool {
	for _, h := range reports {
		down := slices.ContainsFunc(h.All(), func(g health.GroupReport) bool { return !(api.GroupNode{Services: g.Services}).Serves() })
		if down || slices.ContainsFunc(h.Knocks, func(k health.Knock) bool { return k.State == api.PortClosed }) {
			return true
		}
	}
	return false
}

// anyStrayed reports whether a provider delivers an owner's addresses to no machine that answers for them.
func anyStrayed(reports map[string]health.Seen) bool {
	var all []api.Announcer
	for _, h := range reports {
		all = append(all, h.Announcers...)
	}
	return slices.ContainsFunc(all, func(a api.Announcer) bool {
		mayAnswer := func(o api.Announcer) bool {
			return o.ByProvider && (len(o.Names) == 0 || slices.Contains(o.Names, a.Holder))
		}
		elsewhere := a.Wanted && !a.Here && a.Holder != ""
		return a.Unassigned || elsewhere && !slices.ContainsFunc(all, mayAnswer)
	})
}

// explainMove adds the cause to a move away from a service. The move itself does not wait until that is known.
func (r *recorder) explainMove(ctx context.Context, t Group, reports map[string]health.Seen) {
	m, _ := t.State.LastMove(t.Name)
	facts := cause.Parse(m.Reason)
	if !facts.Cause.ByService() || r.explained[t.ID] == m.Seq || time.Since(m.At) > explainWithin {
		return
	}
	from, _ := r.Cluster().NodeByName(m.From)
	var causes []string
	for _, s := range reports[from.ID].In(t.ID).Services {
		if s.Cause == "" || !slices.Contains(facts.Services, s.Name) {
			continue
		}
		happened := display.Clean(s.WhatHappened())
		causes, r.explained[t.ID] = append(causes, happened), m.Seq
		began := m.At.Add(-time.Duration(s.Unnoticed * float64(time.Second)))
		r.outages.add(outage{group: t.Name, node: m.From, reason: "on the owner " + m.From + ", " + happened, from: began, until: m.At})
	}
	if len(causes) > 0 && !facts.Explained {
		r.write(ctx, t, state.Command{Note: &state.NoteCommand{Group: t.Name, To: m.To, Note: strings.Join(causes, ", ")}})
	}
}

// record writes the outages that are over, and reports whether this node has to come back to any.
func (r *recorder) record(ctx context.Context, t Group) (pending bool) {
	all := r.outages.unrecorded(t.Name, t.State.Moves, time.Now())
	if !t.Leading {
		return r.offer(ctx, t, all)
	}
	for _, o := range all {
		if o.over(time.Now()) {
			r.write(ctx, t, state.Command{Move: new(o.entry())})
		}
	}
	return len(all) > 0
}

// write changes the history, if this node leads. A failed write would end its term, and so move the addresses.
func (r *recorder) write(ctx context.Context, t Group, c state.Command) (written bool) {
	if !t.Leading || t.StandIn || !r.Writable() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	c.At = time.Now()
	if err := t.Apply(ctx, c); err != nil {
		r.log.Debug("cannot record what happened to a service", "group", t.Name, "error", err)
		return false
	}
	return true
}
