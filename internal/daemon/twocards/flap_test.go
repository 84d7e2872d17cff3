package twocards

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A flapping is an input of the owner that fails and returns again and again.
type flapping struct {
	name string
	// lasting is a fault of the owner that stays meanwhile, or nil.
	lasting func(*site)
	fail    func(*site) (repair func())
}

func failCheck(s *site) (repair func()) {
	s.owner.Units.Respond(errBackend)
	return func() { s.owner.Units.Respond(nil) }
}

func killService(s *site) (repair func()) {
	s.owner.Units.Set(trackedService, false)
	return func() { s.owner.Units.Set(trackedService, true) }
}

var flappings = []flapping{
	{"carrier", nil, func(s *site) func() { return s.fail(s.owner, front, cable) }},
	{"port", nil, func(s *site) func() { return s.fail(s.owner, front, deadPort) }},
	{"service", nil, killService},
	{"check", nil, failCheck},
	{"peer,dead-service", func(s *site) { killService(s) }, func(s *site) func() { return s.owner.CutFrom(s.standby) }},
	{"peer,failed-check", func(s *site) { failCheck(s) }, func(s *site) func() { return s.owner.CutFrom(s.standby) }},
}

// A flapCell is an input that is down for a part of each period.
type flapCell struct {
	layout
	flapping
	period, down time.Duration
}

func (c flapCell) String() string {
	return fmt.Sprintf("%s,via=%s,quick=%v,%s,%v-of-%v", c.third, c.via, c.quickStart, c.name, c.down, c.period)
}

func (c flapCell) onLink() bool { return c.name == "carrier" || c.name == "port" }

// tooShort reports whether no single drop counts as a fault. docs/known-issues.md has these limits.
func (c flapCell) tooShort() bool {
	switch {
	case c.name == "check":
		return c.down < 2*time.Second
	case c.onLink() && c.via == back:
		return c.down < 1200*time.Millisecond
	}
	return c.onLink() && c.down < 300*time.Millisecond
}

// preemptsAgain reports whether a preferred node works for long enough to take the address back, as under keepalived.
func (c flapCell) preemptsAgain() bool {
	const masterDown = 3400 * time.Millisecond
	if c.onLink() {
		unnoticed := c.name == "port" && c.down < time.Second // the leader still counts the node as connected
		return !c.quickStart && (c.period-c.down > masterDown || unnoticed)
	}
	return !c.quickStart && c.lasting == nil && c.period-c.down > service.NewFor
}

// lapses reports whether the nodes lose each other again just after each hand-over. docs/known-issues.md has that too.
func (c flapCell) lapses() bool {
	return c.third == register && c.period < time.Second && c.down > 300*time.Millisecond && c.lasting != nil
}

func allFlapCells() (all []flapCell) {
	layouts := []layout{{third: witness, via: back}, {third: witness, via: front}, {third: defaultPair, via: front}, {third: register, via: front}, {third: thirdNode, via: front}}
	for _, l := range layouts {
		for _, f := range flappings {
			for _, l.quickStart = range []bool{true, false} {
				l.advertised, l.backends, l.tracksService = front, back, true
				onlyNamed := l.via == back && f.name == "port" // also if the port stays dead
				// Priorities do not matter while a fault lasts.
				if onlyNamed || f.lasting != nil && !l.quickStart {
					continue
				}
				for _, period := range []time.Duration{200 * time.Millisecond, 600 * time.Millisecond, 3 * time.Second, 6 * time.Second, 20 * time.Second} {
					all = append(all, flapCell{l, f, period, period * 7 / 10}, flapCell{l, f, period, period * 3 / 10})
				}
			}
		}
	}
	return all
}

// A flapResult is what a client saw.
type flapResult struct {
	moves int
	// movedAfter is the time until the first move, and lostAfter the outage that followed it.
	movedAfter, lostAfter time.Duration
	// lostWhileUp is the outage before that move, while the input worked.
	lostWhileUp time.Duration
}

func (s *site) flap(c flapCell, lasts time.Duration) (r flapResult) {
	const step = 20 * time.Millisecond
	last := s.owner
	var repair func()
	for at := time.Duration(0); at < lasts; at += step {
		if at%c.period == 0 {
			repair = c.fail(s)
		}
		if at == 0 && c.lasting != nil {
			c.lasting(s)
		}
		if at%c.period == c.down {
			repair()
		}
		time.Sleep(step)
		owner, isDown := s.Owner(dt.VIP), at%c.period < c.down || c.lasting != nil
		if owner != nil && owner != last {
			last, r.moves, r.movedAfter = owner, r.moves+1, cmp.Or(r.movedAfter, at+step)
		}
		switch {
		case owner == nil && r.moves == 0 && !isDown:
			r.lostWhileUp += step
		case r.moves > 0 && (owner == nil || owner == s.owner && isDown):
			r.lostAfter += step
		}
	}
	return r
}

func TestFlappingInputFailsOver(t *testing.T) {
	const lasts, bound = 40 * time.Second, 10 * time.Second
	cells := allFlapCells()
	if testing.Short() {
		cells = []flapCell{{witnessBehind, flappings[0], 3 * time.Second, 2 * time.Second}}
	}
	for _, c := range cells {
		t.Run(c.String(), func(t *testing.T) {
			run(t, c.layout, func(t *testing.T, s *site) {
				r := s.flap(c, lasts)
				t.Logf("%+v", r)
				within := bound
				if c.lasting != nil { // no hand-over is possible while the peer is away
					within += c.down
				}
				switch {
				case r.moves == 0 && c.tooShort():
					if r.lostWhileUp > lasts/10 {
						t.Errorf("no node has answered for %v between the drops", r.lostWhileUp)
					}
				case r.moves == 0 || r.movedAfter > within && !c.tooShort():
					t.Errorf("got %+v, want a move within %v", r, within)
				case c.preemptsAgain() || c.lapses():
				case r.moves > 1 || r.lostAfter > 0:
					t.Errorf("got %+v, want the address to stay after the first move", r)
				}
			})
		})
	}
}

func TestFlappingLinkBetweenHealthyNodesMovesNothing(t *testing.T) {
	apart := flapping{"peer", nil, func(s *site) func() { return s.owner.CutFrom(s.standby) }}
	for _, third := range testutil.Sample(register, defaultPair, witness, thirdNode) {
		for _, period := range testutil.Sample(600*time.Millisecond, 200*time.Millisecond, 3*time.Second) {
			c := flapCell{layout{third: third, via: front, advertised: front, backends: back, quickStart: true}, apart, period, period * 7 / 10}
			t.Run(c.String(), func(t *testing.T) {
				run(t, c.layout, func(t *testing.T, s *site) {
					if r := s.flap(c, 20*time.Second); r != (flapResult{}) || s.LongestGap() > 0 {
						t.Errorf("got %+v, want no move and no gap", r)
					}
				})
			})
		}
	}
}
