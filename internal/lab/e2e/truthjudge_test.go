package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// This file holds status and history to what a client saw. README.md has the rules.

const (
	// notableGap is the gap at a move above which the history must account for half of it.
	notableGap = time.Second
	// A client sees a move at most entryLeads after its entry, as in a slow cloud, and at most entryLags before it.
	entryLeads, entryLags = 15 * time.Second, 3 * time.Second
	// figuresDiffer is by how much two figures for one moment can differ, because each comes from a poll.
	figuresDiffer = 2 * time.Second
)

// A period lies between two times since the beginning of an account.
type period struct{ from, to time.Duration }

func (p period) length() time.Duration           { return p.to - p.from }
func (p period) widened(by time.Duration) period { return period{p.from - by, p.to + by} }
func (p period) has(at time.Duration) bool       { return p.from <= at && at <= p.to }
func (p period) meets(o period) bool             { return p.from <= o.to && o.from <= p.to }

func (p period) String() string {
	return fmt.Sprintf("from %.1f to %.1f s", p.from.Seconds(), p.to.Seconds())
}

// An account is what a client saw, and what the nodes said meanwhile. Each list is in the order of time.
type account struct {
	began    time.Time
	requests []requestResult
	arrivals []arrival
	verdicts map[string][]saidVerdict // by node
	history  map[string][]api.Move    // by node
	// starts are the times at which each node's daemon has started. A restart can fall between two verdicts.
	starts map[string][]time.Duration
	// blind are the periods in which the test has done something that raftvip cannot know.
	blind []blindPeriod
	// servesLate permits the excuse passesEarly.
	servesLate bool
	// inCloud permits the excuse movePending.
	inCloud bool
	// unwatched are the addresses that have no client. An outage of one of them alone may be true.
	unwatched []netip.Addr
	// harmless means that nothing has happened for which an operator would have to act.
	harmless bool
	// checked means that the cluster has a --check of HTTP, by which raftvip can know whether clients were served.
	checked bool
}

// An arrival is the moment at which the client's packets for an address begin to go to another machine.
type arrival struct {
	at      time.Duration
	machine string
}

// A saidVerdict is the first line of a status. Its period lasts from the question to the answer.
type saidVerdict struct {
	period
	api.Health
}

// A blindSpot is something that raftvip cannot know. docs/monitoring.md lists them in these words.
type blindSpot string

const (
	untrackedFault blindSpot = "A fault that no check or tracked service shows"
	passesEarly    blindSpot = "An application that passes its check before it serves"
	secondLink     blindSpot = "A second link that stops forwarding"
	unwitnessed    blindSpot = "The length of a gap in which the next owner's daemon did not run"
	movePending    blindSpot = "Whether the previous holder still serves during a cloud's move"
)

var blindSpots = []blindSpot{untrackedFault, passesEarly, secondLink, unwitnessed, movePending}

type blindPeriod struct {
	period
	spot blindSpot
}

// An untruth is a difference between a client's and raftvip's account of a period.
type untruth struct {
	period
	text   string
	excuse blindSpot // "" for none
}

// gaps returns the periods without service, each from a failed request to the next successful one.
func (a account) gaps() (all []period) {
	open := false
	for _, r := range a.requests {
		switch {
		case open:
			all[len(all)-1].to = r.at
		case r.err != nil:
			all = append(all, period{r.at, r.at})
		}
		open = r.err != nil
	}
	return all
}

func (a account) untruths() (all []untruth) {
	for _, node := range slices.Sorted(maps.Keys(a.verdicts)) {
		all = slices.Concat(all, a.greenOutages(node), a.falseOutages(node), a.falseAlarms(node))
	}
	return append(all, a.untruthsOfHistory()...)
}

func (a account) untruthsOfHistory() (all []untruth) {
	for _, node := range slices.Sorted(maps.Keys(a.history)) {
		all = slices.Concat(all, a.missedMoves(node), a.understatedGaps(node), a.overstatedLoss(node), a.countedTwice(node))
	}
	return all
}

func (a account) blindSpotIn(p period) blindSpot {
	if i := slices.IndexFunc(a.blind, func(b blindPeriod) bool { return b.meets(p) }); i >= 0 {
		return a.blind[i].spot
	}
	return ""
}

// blindSpotFor is blindSpotIn if the blind periods cover at least a part of p.
func (a account) blindSpotFor(p period, part time.Duration) blindSpot {
	var all []period
	for _, b := range a.blind {
		all = append(all, period{max(b.from, p.from), min(b.to, p.to)})
	}
	if covered(all) < part {
		return ""
	}
	return a.blindSpotIn(p)
}

// greenOutages finds "healthy" after statusLag without service.
func (a account) greenOutages(node string) (all []untruth) {
	for _, gap := range a.gaps() {
		var alarm saidVerdict // the last one in this gap
		for _, v := range a.verdicts[node] {
			switch {
			case !gap.has(v.from) || !gap.has(v.to+shortEvery): // service returns between two requests
			case v.State != api.Healthy:
				alarm = v
			case v.from-gap.from > statusLag:
				u := untruth{gap, fmt.Sprintf("a green outage: no service %v, but at %.1f s %s said %q", gap, v.from.Seconds(), node, v.Health), a.blindSpotIn(v.period)}
				if clearedEarly := alarm.State != "" && gap.to-alarm.to <= statusLag; clearedEarly && a.servesLate && u.excuse == "" {
					u.from, u.excuse = alarm.to, passesEarly
				}
				all = append(all, u)
			}
		}
	}
	return slices.CompactFunc(all, func(a, b untruth) bool { return a.period == b.period && a.excuse == b.excuse })
}

// namesAlone reports whether a reason is about an address, and not about a list that ends with it.
func namesAlone(reason string, ip netip.Addr) bool {
	before, _, found := strings.Cut(reason, ip.String()+": ")
	return found && !strings.HasSuffix(before, " and ")
}

// falseOutages finds "outage" after statusLag of full service. It takes two such verdicts in a row, because
// one can fall into a move that is shorter than the time between two requests.
func (a account) falseOutages(node string) (all []untruth) {
	gaps, said := a.gaps(), a.verdicts[node]
	for i := 1; i < len(said); i++ {
		around := period{said[i].from - statusLag, said[i].to + statusEvery}
		elsewhere := slices.ContainsFunc(a.unwatched, func(ip netip.Addr) bool { return namesAlone(said[i].Reason, ip) })
		if lasts := said[i-1].State == api.Outage && said[i].State == api.Outage; lasts && !elsewhere && !slices.ContainsFunc(gaps, around.meets) {
			u := untruth{text: fmt.Sprintf("an outage that no client saw: at %.1f s %s said %q", said[i].from.Seconds(), node, said[i].Health)}
			if !a.inCloud || !a.failsOnArrival(period{said[i].to, said[i].to + statusLag}) {
				return append(all, u)
			}
			u.excuse = movePending
			all = append(all, u)
		}
	}
	return all
}

// failsOnArrival reports whether the client reaches another machine in a period, and is not served there.
func (a account) failsOnArrival(p period) bool {
	return slices.ContainsFunc(a.arrivals, func(seen arrival) bool {
		return p.has(seen.at) && slices.ContainsFunc(a.gaps(), period{seen.at, seen.at + statusEvery}.meets)
	})
}

// falseAlarms finds "degraded" for more than statusLag in a harmless step.
func (a account) falseAlarms(node string) []untruth {
	var alarm []saidVerdict
	for _, v := range a.verdicts[node] {
		if alarm = append(alarm, v); v.State != api.Degraded {
			alarm = nil
		} else if lasted := (period{alarm[0].to, v.from}); a.harmless && lasted.length() > statusLag {
			return []untruth{{text: fmt.Sprintf("a false alarm: in a harmless step, %s said %q %v", node, v.Health, lasted)}}
		}
	}
	return nil
}

// missedMoves finds the arrivals that have no entry of their own.
func (a account) missedMoves(node string) (all []untruth) {
	unused := slices.Clone(a.history[node])
	for _, seen := range a.arrivals {
		due := period{max(seen.at-entryLeads, -entryLags), seen.at + entryLags}
		explains := func(m api.Move) bool {
			after := func(seconds float64) time.Duration {
				return m.At.Sub(a.began) + time.Duration(seconds*float64(time.Second))
			}
			takenBack := m.Outage && m.From == seen.machine && strings.Contains(m.Reason, " delivers ") && due.has(after(m.Gap))
			return takenBack || m.To == seen.machine && (due.has(after(0)) || due.has(after(m.Delivery)))
		}
		if i := slices.IndexFunc(unused, explains); i >= 0 {
			unused = slices.Delete(unused, i, i+1)
			continue
		}
		all = append(all, untruth{text: fmt.Sprintf("a missed move: the client reached %s at %.1f s, but the history of %s lacks that", seen.machine, seen.at.Seconds(), node)})
	}
	return all
}

// understatedGaps finds the gaps at a move of which the history accounts for less than half.
func (a account) understatedGaps(node string) (all []untruth) {
	for _, gap := range a.gaps() {
		near := gap.widened(time.Second)
		if atMove := slices.ContainsFunc(a.arrivals, func(seen arrival) bool { return near.has(seen.at) }); !atMove || gap.length() <= notableGap {
			continue
		}
		if stated := total(a.figuresWithin(near, a.history[node])); stated < gap.length()/2 {
			text := fmt.Sprintf("an understated gap: no service %v, but the history of %s accounts for %v; the client's requests were up to %v apart",
				gap, node, stated, a.longestPause(gap))
			u := untruth{gap, text, a.blindSpotFor(gap, gap.length()/2-stated)}
			if slices.ContainsFunc(a.history[node], func(m api.Move) bool { return a.isUnwitnessed(m, near) }) {
				u.excuse = unwitnessed
			}
			all = append(all, u)
		}
	}
	return all
}

// longestPause returns the longest time between two requests of a period. It shows whether the test itself has stalled.
func (a account) longestPause(p period) (longest time.Duration) {
	for i := 1; i < len(a.requests); i++ {
		if before, next := a.requests[i-1].at, a.requests[i].at; p.has(before) && p.has(next) {
			longest = max(longest, next-before)
		}
	}
	return longest
}

// noDaemon is the verdict of a node whose daemon does not answer, as "status --check" has it.
var noDaemon = api.Health{State: api.Unknown, Reason: "the daemon does not answer"}

// isUnwitnessed reports whether a move within a period rightly calls its gap unknown.
func (a account) isUnwitnessed(m api.Move, p period) bool {
	return a.wasDown(m.To, p) && m.From != "" && m.Gap == 0 && p.has(m.At.Sub(a.began))
}

func (a account) wasDown(node string, p period) bool {
	wasSilent := slices.ContainsFunc(a.verdicts[node], func(v saidVerdict) bool { return v.meets(p) && v.Reason == noDaemon.Reason })
	return wasSilent || slices.ContainsFunc(a.starts[node], p.has)
}

// overstatedLoss finds a history that states more than twice the client's loss and a second. An upper bound
// states nothing, but only what raftvip cannot know may be left to a bound.
func (a account) overstatedLoss(node string) []untruth {
	stated := slices.Clone(a.history[node])
	for i := range stated {
		m := &stated[i]
		if m.Gap, m.Delivery = m.GapLeast, 0; !a.checked {
			m.Failing, m.Hooks = 0, 0
		}
	}
	if sum, lost := total(a.figuresWithin(a.watched(), stated)), total(a.gaps()); sum > 2*lost+time.Second {
		return []untruth{{text: fmt.Sprintf("an overstated loss: the client lost %v, but the history of %s accounts for %v", lost, node, sum)}}
	}
	return nil
}

// countedTwice finds an outage that has an entry of its own, and is also in the figures of a move.
func (a account) countedTwice(node string) []untruth {
	for _, m := range a.history[node] {
		if !m.Outage {
			continue
		}
		moves := slices.DeleteFunc(slices.Clone(a.history[node]), func(o api.Move) bool { return o.Outage || o.Group != m.Group })
		outage := a.figuresWithin(a.watched(), []api.Move{m})[0]
		again := total(a.figuresWithin(outage, moves))
		if again > figuresDiffer && again+outage.length() > total(a.gaps())+figuresDiffer {
			return []untruth{{text: fmt.Sprintf("counted twice: the history of %s has an outage %v, and %v of it again at a move", node, outage, again)}}
		}
	}
	return nil
}

// watched returns the period in which the client made requests.
func (a account) watched() (p period) {
	if len(a.requests) > 0 {
		p = period{a.requests[0].at, a.requests[len(a.requests)-1].at}
	}
	return p
}

// figuresWithin returns, for each entry of a history, the part of a period that its figures cover.
func (a account) figuresWithin(p period, history []api.Move) (all []period) {
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
	for _, m := range history {
		at := m.At.Sub(a.began)
		stated := period{at - duration(m.Gap+m.Failing), at + duration(max(m.Hooks, m.Delivery))}
		if m.Outage {
			stated = period{at, at + duration(m.Gap)}
		}
		all = append(all, period{max(stated.from, p.from), min(stated.to, p.to)})
	}
	return all
}

// total returns the sum of the lengths of some periods, as a reader of the history would add them.
func total(all []period) (sum time.Duration) {
	for _, p := range all {
		sum += max(p.length(), 0)
	}
	return sum
}

// covered returns the length of the union of some periods.
func covered(all []period) (sum time.Duration) {
	end := -time.Hour
	for _, p := range slices.SortedFunc(slices.Values(all), func(a, b period) int { return cmp.Compare(a.from, b.from) }) {
		sum, end = sum+max(p.to-max(p.from, end), 0), max(end, p.to)
	}
	return sum
}

// A truthTally sums up the accounts of one site.
type truthTally struct {
	judged, excused time.Duration
	moves, verdicts int
	applied         []blindSpot // once for each account
}

// judge returns the untruths without an excuse, and counts the others.
func (t *truthTally) judge(a account) error {
	var errs []error
	var excused []period
	spots := make(map[blindSpot]bool)
	for _, u := range a.untruths() {
		if u.excuse == "" {
			errs = append(errs, errors.New(u.text))
		} else {
			excused, spots[u.excuse] = append(excused, u.period), true
		}
	}
	t.judged, t.excused, t.moves = t.judged+covered(a.gaps()), t.excused+covered(excused), t.moves+len(a.arrivals)
	t.applied = slices.AppendSeq(t.applied, maps.Keys(spots))
	for _, said := range a.verdicts {
		t.verdicts += len(said)
	}
	return errors.Join(errs...)
}

func (t *truthTally) String() string {
	text := fmt.Sprintf("truth: %.1f s of outage judged, %.1f s of them excused; %d moves, %d verdicts", t.judged.Seconds(), t.excused.Seconds(), t.moves, t.verdicts)
	for _, spot := range blindSpots {
		times := len(slices.DeleteFunc(slices.Clone(t.applied), func(s blindSpot) bool { return s != spot }))
		text += fmt.Sprintf("\nexcuse applied %d times: %s", times, spot)
	}
	return text
}
