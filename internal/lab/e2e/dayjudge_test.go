package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// A client is clearly worse off if it has lost a margin and a quarter more. dayMargin covers the phases of checks
// and retransmissions, which differ between the sites. busyMargin is for a machine that runs other tests too.
const dayMargin, busyMargin = 2 * time.Second, 6 * time.Second

// An experience is what the clients of one site saw during an episode.
type experience struct {
	losses   []loss
	stall    time.Duration // the longest of the test's machine
	journals string
}

// A loss is what one kind of client has lost.
type loss struct {
	client   string
	served   bool
	unserved time.Duration
	// cut is set if a connection with a state has ended.
	cut   bool
	first error
}

// record counts a request that stands for a time. A success counts as far as it took over a second.
func (l *loss) record(lasted time.Duration, err error) {
	if err == nil {
		l.served, l.unserved = true, l.unserved+max(lasted-time.Second, 0)
		return
	}
	l.unserved += lasted
	if l.first == nil {
		l.first = fmt.Errorf("at %s: %w", time.Now().UTC().Format("15:04:05.000"), err)
	}
}

func (l loss) String() string {
	if l.cut {
		return fmt.Sprintf("%.1f s, cut", l.unserved.Seconds())
	}
	return fmt.Sprintf("%.1f s", l.unserved.Seconds())
}

// lossTable shows the episode with a number at all sites.
func lossTable(managers []manager, days [][]experience, n int) string {
	rows := []string{"without service"}
	for _, l := range days[0][n].losses {
		rows = append(rows, l.client)
	}
	for i, day := range days {
		if n >= len(day) {
			continue
		}
		rows[0] += "\t" + string(managers[i])
		for row, l := range day[n].losses {
			rows[row+1] += "\t" + l.String()
		}
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	fmt.Fprint(table, strings.Join(rows, "\n"))
	_ = table.Flush() // a Builder does not fail
	return text.String()
}

// A comparison is one kind of client in one episode, beside another manager.
type comparison struct {
	server dayServer
	episode
	loss   // at our site
	beside manager
}

// has reports whether one of some events happens to a machine.
func (e episode) has(on role, events ...*dayEvent) bool {
	return slices.ContainsFunc(e, func(in incident) bool { return in.on == on && slices.Contains(events, in.dayEvent) })
}

func (e episode) hasAnywhere(events ...*dayEvent) bool {
	return e.has(theOwner, events...) || e.has(theStandby, events...)
}

// hasUnseenFault reports whether a machine fails its clients in a way that only a check would find.
func (c comparison) hasUnseenFault(on role) bool {
	return !c.server.checks && c.has(on, loseBackend, slowBackend, fillFrontend)
}

func (l loss) keepsConnection() bool { return l.client == "keep-alive" || l.client == "websocket" }

// A difference is a deliberate reason why a client can be worse off. internal/lab/README.md explains each.
type difference struct {
	name    string
	applies func(comparison) bool
	// costs is the time that it may add. It may also cut a connection.
	costs time.Duration
}

// stops are the events before which an owner hands over.
var stops = []*dayEvent{restartService, stopService, interruptStop, restartDaemon, stopDaemon, reboot}

var differences = []difference{{
	name:    "a pause moves the address sooner than keepalived's default",
	applies: func(c comparison) bool { return c.beside == byKeepalived && c.has(theOwner, pauseMachine) },
	costs:   slowRequest,
}, {
	name: "a request that a paused or dead owner has acknowledged waits for its timeout",
	applies: func(c comparison) bool {
		var failure net.Error
		timedOut := c.keepsConnection() && errors.As(c.first, &failure) && failure.Timeout()
		return timedOut && c.has(theOwner, pauseMachine, losePower) // chance decides at which site a request is under way
	},
	costs: longPatience,
}, {
	name: "the address leaves before a stop, and meets a fault that no check sees",
	applies: func(c comparison) bool {
		return c.beside == byKeepalived && c.has(theOwner, stops...) && c.hasUnseenFault(theStandby)
	},
	costs: backendLostFor,
}, {
	name:    "a cloud address leaves each killed service, and meets the next kill",
	applies: func(c comparison) bool { return c.server.inCloud && c.hasAnywhere(testFailover) },
	costs:   2 * cloudDelay, // keepalived stays, and so misses two of the kills
}, {
	name: "clients stay on a draining node that has a fault that no check sees",
	applies: func(c comparison) bool {
		stays := c.client == "address from "+string(theOwner) || c.client == "keep-alive"
		return stays && c.has(theOwner, stops...) && c.hasUnseenFault(theOwner)
	},
	costs: backendLostFor,
}, {
	name: "a check that fails while the peer's daemon restarts runs again before the move",
	applies: func(c comparison) bool {
		failsMeanwhile := c.has(theOwner, restartDaemon) && c.has(theStandby, loseBackend)
		// Both releases wait. Chance decides at which site the new owner notices so short an absence.
		return c.beside == byPrevious && c.server.checks && failsMeanwhile
	},
	costs: 3 * time.Second,
}}

// earlyStandby is the only excuse for a promotion at a restart of both daemons. docs/failover.md states that limit.
// The clients' losses are judged all the same.
const earlyStandby = "a standby that starts before the owner stands in"

// longestLead bounds that excuse. Such a restart takes about that long, so a later owner is a fault.
const longestLead = 3 * time.Second

// isEarlyStandby reports whether the excuse covers a standby that has started by a lead before the owner.
// A standby with a lower priority needs a whole heartbeat timeout.
func isEarlyStandby(lead, timeout time.Duration, ranksLower bool) bool {
	if ranksLower && lead < timeout {
		return false
	}
	return 0 < lead && lead <= longestLead
}

// A dayJudge compares the sites of one day.
type dayJudge struct {
	server  dayServer
	margin  time.Duration
	applied map[string]int // by the name of the difference
}

func (j dayJudge) compare(e episode, ours, theirs experience, beside manager) error {
	var errs []error
	for i, our := range ours.losses {
		their := theirs.losses[i]
		excess := our.unserved - their.unserved*5/4 - j.margin - j.forStalls(ours.stall)
		onlyOursCut := our.cut && !their.cut
		switch {
		case !our.served || !their.served:
			errs = append(errs, fmt.Errorf("%s: never served at one site: %v", our.client, errors.Join(our.first, their.first)))
		case excess <= 0 && !onlyOursCut:
		case !j.excuse(comparison{j.server, e, our, beside}, excess):
			errs = append(errs, fmt.Errorf("%s: %v, but under %s %v; first %v", our.client, our, beside, their, our.first))
		}
	}
	return errors.Join(errs...)
}

// forStalls returns what a stall of the test's machine adds to the margin. It may at most double it, or an
// overloaded run would pass whatever happened.
func (j dayJudge) forStalls(longest time.Duration) time.Duration { return min(4*longest, j.margin) }

// excuse reports whether a deliberate difference explains a loss, and counts it.
func (j dayJudge) excuse(c comparison, excess time.Duration) bool {
	i := slices.IndexFunc(differences, func(d difference) bool { return d.applies(c) && excess <= d.costs })
	if i >= 0 {
		j.applied[differences[i].name]++
	}
	return i >= 0
}

func TestJudgeOfTheOrdinaryDay(t *testing.T) {
	lost := func(seconds time.Duration, cut bool) loss {
		return loss{client: "websocket", served: true, unserved: seconds * time.Second, cut: cut}
	}
	waited := func(lasted time.Duration) loss {
		l := lost(0, true)
		l.record(lasted, os.ErrDeadlineExceeded)
		return l
	}
	for _, c := range []struct {
		name         string
		event        *dayEvent
		ours, theirs loss
		passes       bool
		applied      int
	}{
		{"within the margin", losePower, lost(6, true), lost(4, true), true, 0},
		{"clearly worse", losePower, lost(8, true), lost(4, true), false, 0},
		{"only our connection is cut", slowBackend, lost(0, true), lost(3, false), false, 0},
		{"a client that never worked", losePower, lost(0, false), loss{unserved: time.Minute}, false, 0},
		{"a deliberate difference", pauseMachine, lost(1, true), lost(0, false), true, 1},
		{"more than that difference", pauseMachine, lost(9, true), lost(0, false), false, 0},
		{"one timeout after a pause", pauseMachine, waited(longPatience), lost(0, false), true, 1},
		{"two timeouts after a pause", pauseMachine, waited(2 * longPatience), lost(0, false), false, 0},
	} {
		j := dayJudge{server: haproxyServer, margin: dayMargin, applied: make(map[string]int)}
		err := j.compare(episode{{c.event, theOwner, 0}}, experience{losses: []loss{c.ours}}, experience{losses: []loss{c.theirs}}, byKeepalived)
		if (err == nil) != c.passes || len(j.applied) != c.applied {
			t.Errorf("%s: %v; differences %v", c.name, err, j.applied)
		}
	}
}

func TestEachDifferenceExcusesOnlyItsCost(t *testing.T) {
	owner := func(e *dayEvent) incident { return incident{e, theOwner, 0} }
	examples := []comparison{
		{episode: episode{owner(pauseMachine)}, beside: byKeepalived},
		{episode: episode{owner(losePower)}, loss: loss{client: "websocket", first: os.ErrDeadlineExceeded}},
		{episode: episode{owner(reboot), {loseBackend, theStandby, 0}}, beside: byKeepalived},
		{episode: episode{owner(testFailover)}, server: dayServer{inCloud: true}},
		{episode: episode{owner(stopDaemon), owner(loseBackend)}, loss: loss{client: "keep-alive"}},
		{episode: episode{owner(restartDaemon), {loseBackend, theStandby, 0}}, server: dayServer{checks: true}, beside: byPrevious},
	}
	j := dayJudge{applied: make(map[string]int)}
	for _, d := range differences {
		i := slices.IndexFunc(examples, d.applies)
		if i < 0 || !j.excuse(examples[i], d.costs) || j.excuse(examples[i], d.costs+time.Millisecond) {
			t.Errorf("no example shows that %q ends at %v", d.name, d.costs)
		}
	}
}

func TestPromotionIsExcusedOnlyForAnEarlyStandby(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		lead         time.Duration
		lower, equal bool // whether a standby with such a priority is excused
	}{{-340 * ms, false, false}, {0, false, false}, {299 * ms, false, true}, {300 * ms, true, true}, {3000 * ms, true, true}, {3001 * ms, false, false}} {
		if isEarlyStandby(c.lead, 300*ms, true) != c.lower || isEarlyStandby(c.lead, 300*ms, false) != c.equal {
			t.Errorf("want %+v", c)
		}
	}
}

func TestStallExcusesNoLongOutage(t *testing.T) {
	j, theirs := dayJudge{margin: dayMargin}, experience{losses: []loss{{served: true}}}
	for unserved, passes := range map[time.Duration]bool{2 * dayMargin: true, 3 * dayMargin: false} {
		ours := experience{losses: []loss{{served: true, unserved: unserved}}, stall: time.Minute}
		if err := j.compare(nil, ours, theirs, byKeepalived); (err == nil) != passes {
			t.Errorf("after %v without service: %v", unserved, err)
		}
	}
}
