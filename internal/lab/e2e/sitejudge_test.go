package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A siteOutcome is what the clients saw of a case.
type siteOutcome struct {
	unready error // no steady service before the fault, which was then left out
	siteFailover
	ofChore, ofFault *siteCost // nil unless they are compared with keepalived's
	journals         string
}

// A siteFailover is what the clients saw of a fault and its repair.
type siteFailover struct {
	gap                  time.Duration // from the end of siteFault.begin to steady service; "make bench" has exact figures
	unserved, unrepaired error
	// alarmed means that every node's status showed a fault while the clients were not served.
	alarmed bool
}

// failure returns the first lasting outage.
func (o siteOutcome) failure() error {
	if o.unready == nil && o.unserved == nil && o.unrepaired != nil {
		return fmt.Errorf("after the repair: %w", o.unrepaired)
	}
	return cmp.Or(o.unready, o.unserved)
}

func (o siteOutcome) String() string {
	text := fmt.Sprintf("served after %.1f s", o.gap.Seconds())
	if err := o.failure(); err != nil {
		text = fmt.Sprintf("NOT SERVED (%v)", err)
	}
	if o.ofChore != nil {
		text += fmt.Sprintf(", the chore cost %v", o.ofChore)
	}
	if o.ofFault != nil {
		text += fmt.Sprintf(", the fault cost %v", o.ofFault)
	}
	return text
}

// A siteCost is all that a client lost in a step. Each move would have cut its connections.
type siteCost struct {
	lost  time.Duration
	moves int
	stall time.Duration // the longest one of the machine that runs the lab
}

func (c *siteCost) String() string {
	return fmt.Sprintf("%.2f s and %d moves", c.lost.Seconds(), c.moves)
}

// A siteAnswer is a request, with the machine that served it, or nil.
type siteAnswer struct {
	requestResult
	by *netlab.Machine
}

func costOfAnswers(answers []siteAnswer, stall time.Duration) *siteCost {
	var seen account
	var servers []*netlab.Machine
	for _, a := range slices.SortedFunc(slices.Values(answers), func(a, b siteAnswer) int { return cmp.Compare(a.at, b.at) }) {
		seen.requests = append(seen.requests, a.requestResult)
		if a.err == nil {
			servers = append(servers, a.by)
		}
	}
	return &siteCost{lost: total(seen.gaps()), moves: max(len(slices.Compact(servers))-1, 0), stall: stall}
}

// exceeds allows for one failed request. A limit that was not measured is zero.
func (c *siteCost) exceeds(limit *siteCost) bool {
	limit = cmp.Or(limit, new(siteCost))
	return c != nil && (c.lost >= limit.lost+2*requestEvery+c.stall || c.moves > limit.moves)
}

// A siteResult is a case with its outcome under each manager that ran it.
type siteResult struct {
	kind *siteKind
	siteCase
	controls int // how many were due
	seen     map[manager]siteOutcome
}

func (r siteResult) String() string {
	var outcomes []string
	for _, by := range []manager{byRaftvip, byKeepalived, byPrevious} {
		if o, ran := r.seen[by]; ran {
			outcomes = append(outcomes, fmt.Sprint(by, " ", o))
		}
	}
	return fmt.Sprintf("%s: %v: %s", r.kind.name, r.siteCase, strings.Join(outcomes, "; "))
}

// isHopeless reports whether a chore has defeated all controls.
func (r siteResult) isHopeless() bool {
	defeated := 0
	for by, o := range r.seen {
		if by != byRaftvip && o.failure() != nil {
			defeated++
		}
	}
	return r.chore != noChore && defeated > 0 && defeated == r.controls
}

// partialGroupLimit is how docs/known-issues.md states the limit that the excuse partial-group covers.
const partialGroupLimit = "Each node can serve only some addresses of an ownership group"

// isPartialGroup reports whether the excuse partial-group covers an outage. The standby lacks one LAN, and the
// owner loses another. A second card keeps the nodes in touch, so the owner does not count as dead.
func (r siteResult) isPartialGroup() bool {
	standbyLacksLAN := r.chore == removeLAN && r.on == theStandby || r.chore == addLAN && r.on == theOwner
	ours := r.seen[byRaftvip]
	return standbyLacksLAN && r.fault == pulledCable && r.kind.lab.PeerNetwork && ours.alarmed && ours.unrepaired == nil
}

// A siteTally counts the cases of this build. Sites use it in parallel.
type siteTally struct {
	mu                                    sync.Mutex
	cases, failed, hopeless, partialGroup int
}

// judge counts a result, and returns what this build has done wrong.
func (t *siteTally) judge(r siteResult) (err error) {
	ours, ran := r.seen[byRaftvip]
	if !ran {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cases++
	theirs := r.seen[byKeepalived]
	switch {
	case ours.ofChore.exceeds(theirs.ofChore):
		err = errors.New("the chore costs more than under keepalived")
	case ours.failure() != nil && r.isPartialGroup():
		t.partialGroup++
	case ours.failure() != nil && r.isHopeless():
		t.hopeless++
	case ours.failure() != nil:
		err = ours.failure()
	case theirs.failure() == nil && ours.ofFault.exceeds(theirs.ofFault): // a lasting outage saves moves
		err = errors.New("the fault costs more than under keepalived")
	}
	if err != nil {
		t.failed++
	}
	return err
}

func (t *siteTally) String() string {
	return fmt.Sprintf("sites: %d cases, %d failed, %d excused as partial-group, %d not served under any manager", t.cases, t.failed, t.partialGroup, t.hopeless)
}

func TestJudgeOfSites(t *testing.T) {
	refused := errors.New("refused")
	outage := func(alarmed bool, unrepaired error) siteOutcome {
		return siteOutcome{siteFailover: siteFailover{unserved: refused, alarmed: alarmed, unrepaired: unrepaired}}
	}
	costs := func(lost time.Duration, moves int) siteOutcome {
		return siteOutcome{ofFault: &siteCost{lost: lost, moves: moves}}
	}
	partial, plain := siteCase{removeLAN, theStandby, pulledCable}, siteCase{noChore, theOwner, standbysCable}
	const passed, failed, excused, hopeless = "0 failed, 0 excused as partial-group, 0 not", "1 failed", "1 excused", "1 not served"
	for _, c := range []struct {
		name string
		kind *siteKind
		siteCase
		ours, theirs siteOutcome
		want         string
	}{
		{"the stated limit", routersSite, partial, outage(true, nil), siteOutcome{}, excused},
		{"the limit without an alarm", routersSite, partial, outage(false, nil), siteOutcome{}, failed},
		{"the limit outlasts the repair", routersSite, partial, outage(true, refused), siteOutcome{}, failed},
		{"the limit's chore alone stops the service", routersSite, partial, siteOutcome{unready: refused}, siteOutcome{}, failed},
		{"the limit's case is served", routersSite, partial, siteOutcome{}, siteOutcome{}, passed},
		{"one card", haproxyGuideSite, partial, outage(true, nil), siteOutcome{}, failed},
		{"the owner lacks the LAN", routersSite, siteCase{removeLAN, theOwner, pulledCable}, outage(true, nil), siteOutcome{}, failed},
		{"another fault", routersSite, siteCase{removeLAN, theStandby, deadService}, outage(true, nil), siteOutcome{}, failed},
		{"a chore defeats all", haproxyGuideSite, partial, outage(true, nil), outage(false, nil), hopeless},
		{"a fault alone defeats all", routersSite, plain, outage(true, nil), outage(false, nil), failed},
		{"one failed request", routersSite, plain, costs(requestEvery, 0), costs(0, 0), passed},
		{"two failed requests", routersSite, plain, costs(2*requestEvery, 0), costs(0, 0), failed},
		{"a needless move", routersSite, plain, costs(0, 1), costs(time.Second, 0), failed},
		{"keepalived saves a move by an outage", routersSite, plain, costs(0, 2), outage(false, nil), passed},
		{"the same cost", routersSite, plain, costs(time.Second, 2), costs(time.Second, 2), passed},
		{"a chore with a cost", routersSite, plain, siteOutcome{ofChore: &siteCost{moves: 1}}, siteOutcome{}, failed},
	} {
		var tally siteTally
		err := tally.judge(siteResult{c.kind, c.siteCase, 1, map[manager]siteOutcome{byRaftvip: c.ours, byKeepalived: c.theirs}})
		if !strings.Contains(tally.String(), c.want) || (err != nil) != (c.want == failed) {
			t.Errorf("%s: got %v and %q, want %q", c.name, err, &tally, c.want)
		}
	}
}

func TestCostCountsEveryGapAndMove(t *testing.T) {
	servers := map[rune]*netlab.Machine{'1': {}, '2': {}}
	var answers []siteAnswer
	for i, c := range "1x1xx221" { // one request a second, of which x fails
		a := siteAnswer{requestResult{at: time.Duration(i) * time.Second}, servers[c]}
		if a.by == nil {
			a.err = errors.New("refused")
		}
		answers = slices.Insert(answers, 0, a) // answers arrive in any order
	}
	if got, want := *costOfAnswers(answers, 0), (siteCost{lost: 3 * time.Second, moves: 2}); got != want {
		t.Errorf("got %v, want %v", &got, &want)
	}
}

func TestManualStatesTheLimitThatSitesExcuse(t *testing.T) {
	if page := get[[]byte](t)(os.ReadFile(filepath.Join(repository, "docs/known-issues.md"))); !strings.Contains(string(page), partialGroupLimit) {
		t.Errorf("docs/known-issues.md does not say %q", partialGroupLimit)
	}
}
