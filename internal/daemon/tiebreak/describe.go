package tiebreak

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pair"
)

const (
	registerFix = "name a register: raftvip tiebreak set ssh://USER@HOST/DIR (docs/pair.md)"
	ownerFix    = `run "raftvip tiebreak set %s", or ` + registerFix
	emptyFix    = "lan needs a virtual address; add one, or " + registerFix
	seeLimits   = " (docs/safety.md#pairs)"
	// claimShare is the part of the heartbeat timeout that an owner has to claim the vote: from the
	// claim at 0.57 to the end of its lease at 0.9.
	claimShare = 1.0 / 3
)

var (
	waitFix   = hint.Plain("wait a moment before you stop either node")
	retestFix = hint.Plain(`fix that, and test it with "raftvip tiebreak show"`)
)

// facts are what one node knows about the tie-breaker.
type facts struct {
	// self and peer are names. peer is "" unless the cluster is a pair.
	self, peer string
	setting    state.Tiebreak
	// choosing means that the default of a new pair is being tested.
	// usual is the mode that it tests: lan or cloud.
	choosing  bool
	usual     state.TiebreakMode
	timeout   time.Duration
	status    pair.Status
	gateway   netip.Addr
	fileFault string
	// inside means that the register is on one of the nodes, or behind a virtual address.
	inside bool
	// empty means that the cluster has no address, and no instance that does without one.
	empty bool
	routedFacts
	survivorFacts // while the peer is away
}

// promiseOf says what a pair survives under a setting, and when two nodes can answer. forwards means
// that the gateway passes advertisements on.
func promiseOf(t state.Tiebreak, forwards bool) string {
	switch {
	case t.Mode == state.TiebreakOff:
		return "the addresses are silent while either node is down; at most one node answers"
	case t.Mode == state.TiebreakRegister:
		return "survives the loss of either node; at most one node answers"
	case t.Mode == state.TiebreakCloud:
		return "survives the loss of either node while the provider's API works; in a split, clients reach one node, but both may have run notify_master" + seeLimits
	case t.Mode == state.TiebreakRouted:
		return "survives the loss of either node; as with VRRP, both nodes own while they cannot hear each other" + seeLimits
	case t.Gateway == state.NoGateway:
		return "survives the loss of either node; as with VRRP, both nodes can answer if one cannot hear the other" + seeLimits
	case t.Mode == state.TiebreakLAN && forwards:
		return "survives the loss of either node; both nodes can answer if they cannot hear each other, even through the gateway" + seeLimits
	case t.Mode == state.TiebreakLAN:
		return "survives the loss of either node; both nodes can answer if they cannot hear each other" + seeLimits
	}
	return "survives a clean stop of either node and the loss of the standby, but not the loss of the owner; at most one node answers"
}

// A description collects the problems of one api.Tiebreak.
type description struct {
	facts
	api.Tiebreak
	// lanFault says why a pair under owner cannot use lan. lanPassed is the setting that it could use.
	lanFault, lanPassed string
	// onlyRegister means that only a register can be the tie-breaker. lacksLAN means that no repair can make lan pass.
	onlyRegister, lacksLAN bool
}

func (d *description) problem(fix hint.Hint, format string, args ...any) {
	d.Problems = append(d.Problems, api.TiebreakProblem{What: display.Line(fmt.Sprintf(format, args...)), Fix: fix})
}

// describe says what the pair would survive now.
func describe(f facts) api.Tiebreak {
	t := f.setting.Effective()
	if f.status.Active {
		t = f.status.Pair.Tiebreak // it stays in force until both nodes have the next
	}
	d := description{facts: f, Tiebreak: api.Tiebreak{Mode: cmp.Or(string(t.Mode), "off"), Setting: t.String(), Promise: promiseOf(t, f.status.Own.Preflight.Forwards && f.status.Peer.Preflight.Forwards)}}
	if f.peer == "" {
		return d.Tiebreak
	}
	d.Promise += f.arpRate()
	d.FiltersARP = filtersARP(f.status)
	if f.status.Active {
		d.nodes(t)
	}
	d.noteNoLAN(t)
	d.risks(t)
	d.Ready = len(d.Problems) == 0
	if f.fileFault != "" {
		d.problem(hint.Plain("fix that and run raftvip reload"), "the tie-breaker in the file of %s is not in force: %s", f.self, f.fileFault)
	}
	if remark := cmp.Or(f.status.Own.Preflight.Remark, f.status.Peer.Preflight.Remark); remark != "" {
		d.problem(retestFix, "%s", remark)
	}
	for _, n := range d.Nodes {
		if claim := time.Duration(n.Claim * float64(time.Second)); n.Claim > claimShare*f.timeout.Seconds() {
			fits := time.Duration(float64(claim)/claimShare).Truncate(100*time.Millisecond) + 100*time.Millisecond
			d.problem(hint.Run("use a closer register or a faster disk, or run", "raftvip set --timeout "+fits.String()),
				"%s needs %s for a claim at the register, so its addresses pause when the standby fails", n.Name, display.Duration(claim.Round(time.Millisecond)))
		}
	}
	return d.Tiebreak
}

// nodes fills in both nodes and the holder.
func (d *description) nodes(t state.Tiebreak) {
	own, peer := d.status.Own, d.status.Peer
	if d.status.Away || peer.Series != own.Series {
		peer = pair.Condition{} // what it said last may no longer hold
	}
	for i, c := range []pair.Condition{own, peer} {
		if t.Mode == state.TiebreakOwner {
			d.lanFault, d.lanPassed = cmp.Or(d.lanFault, c.Preflight.Fault), cmp.Or(d.lanPassed, c.Preflight.Passed)
			d.onlyRegister, d.lacksLAN = d.onlyRegister || needsRegister(c.Preflight), d.lacksLAN || lacksLAN(c.Preflight)
			c.Preflight = pair.Preflight{}
		}
		n := api.TiebreakNode{
			Name: []string{d.self, d.peer}[i], Stance: string(c.Stance),
			Tested: c.Preflight.Done, Fault: display.Line(cmp.Or(c.DiskFault, c.Preflight.Fault)),
		}
		if c.Preflight.Took > 0 {
			n.Claim = (c.Preflight.Took + c.Sync).Seconds()
		}
		d.Nodes = append(d.Nodes, n)
	}
	switch d.Round = own.Round; {
	case own.Stance == pair.Holder:
		d.Holder = d.self
	case own.Stance == pair.Out, peer.Position == pair.Position{Round: own.Round, Stance: pair.Holder}:
		d.Holder = d.peer
	}
	if t.Mode == state.TiebreakLAN && d.gateway.IsValid() {
		d.Gateway = d.gateway.String()
	}
}

// risks finds the reasons why one node could not go on without the other.
func (d *description) risks(t state.Tiebreak) {
	s, usual := d.status, string(cmp.Or(d.usual, state.TiebreakLAN))
	fix := hint.Say(ownerFix, usual)
	switch {
	case d.empty:
		fix = hint.Plain(emptyFix)
	case d.addressless != "":
		fix = hint.Plain(d.fixWithoutLAN())
	}
	switch {
	case t.Mode == state.TiebreakOff:
		d.problem(fix, "this pair has no tie-breaker, so the addresses are silent while either node is down")
	case s.Active && s.Away:
		d.alone(t)
	case !s.Complete || !s.Recorded(s.Pair) || t != d.setting.Effective():
		d.Pending = true
		d.problem(waitFix.Under("start both nodes, and"), "the tie-breaker is not in force yet, so the pair needs both nodes")
		// A node that starts reports no series until it has synced its record.
		noOlderSeries := cmp.Or(s.Own.Series, s.Pair.Series) == s.Pair.Series && cmp.Or(s.Peer.Series, s.Pair.Series) == s.Pair.Series
		if unchanged := s.Complete && t == d.setting.Effective() && noOlderSeries; unchanged {
			d.await(d.self, d.peer)
		}
	case t.Mode == state.TiebreakOwner && d.NoLAN != "":
		d.Pending = d.Holder == ""
		d.problem(hint.Plain(d.fixWithoutLAN()), "if %s fails, the other node cannot take over (tiebreak owner): %s", cmp.Or(d.Holder, "the owner"), d.NoLAN)
	case d.NoLAN != "":
		d.problem(hint.Plain(d.fixWithoutLAN()), "if the master of %s fails, the other node cannot take over (tiebreak lan): %s", d.addressless, d.NoLAN)
	case t.Mode == state.TiebreakOwner && d.choosing && d.lanFault != "":
		d.Pending = d.Holder == ""
		fix = hint.Say("fix that, and the pair switches to %s within a minute; or %s", usual, registerFix)
		if d.onlyRegister || d.lacksLAN {
			fix = hint.Plain(registerFix)
		}
		d.problem(fix, "if %s fails, the other node cannot take over (tiebreak owner): %s", cmp.Or(d.Holder, "the owner"), d.lanFault)
	case t.Mode == state.TiebreakOwner:
		d.Pending = d.choosing && d.fileFault == "" || d.Holder == ""
		if t, err := config.ParseTiebreak(d.lanPassed); err == nil && t.Mode == state.TiebreakLAN { // the peer may have sent it
			passes, command := hint.Plain("the LAN passes its test"), "raftvip tiebreak set "+t.String()
			fix = passes.Run("to survive the loss of either node, run", command)
			fix.Harmless = t.Gateway != state.NoGateway // a split would then have two owners
		} else if d.lanFault != "" {
			fix = hint.Say("%s fails its test (%s)", usual, display.Line(d.lanFault)).Run("name a register", "raftvip tiebreak set ssh://USER@HOST")
		}
		d.problem(fix, "if %s fails, the other node cannot take over (tiebreak owner)", cmp.Or(d.Holder, "the owner"))
	}
	for i, n := range d.Nodes {
		switch {
		case n.Fault != "" && s.Away:
			d.problem(retestFix, "%s cannot use the tie-breaker: %s", n.Name, n.Fault)
		case n.Fault != "":
			d.problem(retestFix, "if %s fails, %s cannot serve, because its test of the tie-breaker fails: %s", d.Nodes[1-i].Name, n.Name, n.Fault)
		}
	}
	if len(d.Problems) == 0 {
		d.settling(t)
	}
	if d.inside {
		d.problem(hint.Plain("put the register on a third machine"), "the register is on a node of the pair or behind a virtual address, so it fails when it is needed")
	}
}

// settling finds what a healthy pair is still waiting for.
func (d *description) settling(t state.Tiebreak) {
	var untested []string
	for _, n := range d.Nodes {
		if !n.Tested {
			untested = append(untested, n.Name)
		}
	}
	switch {
	case len(untested) > 0:
		d.problem(waitFix, "the tie-breaker has not been tested from both nodes yet")
		d.await(untested...)
	case d.status.Blocked:
		d.problem(waitFix, "%s may not own yet", d.self)
		d.await(d.self)
	case t.Mode == state.TiebreakRegister && (d.Holder != "" || d.status.Own.Position != d.status.Peer.Position):
		ahead, behind := d.self, d.peer
		if d.Holder == d.peer {
			ahead, behind = d.peer, d.self
		}
		d.problem(waitFix, "if %s fails now, the other node cannot take over, because it has not caught up yet", ahead)
		d.await(behind)
	case t.Mode == state.TiebreakRegister && d.status.Unconfirmed():
		d.problem(waitFix, "%s has not heard yet whether %s ran alone while they were apart", d.self, d.peer)
		d.await(d.self, d.peer)
	}
}

// await marks the last problem as one that follows the start of one of the nodes, and ends by itself.
func (d *description) await(nodes ...string) {
	d.Problems[len(d.Problems)-1].Awaits, d.Pending = nodes, true
}
