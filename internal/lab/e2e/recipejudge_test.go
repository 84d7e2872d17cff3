package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// An observation is what the client and status saw during one step of an event.
type observation struct {
	requests []requestResult
	statuses []statusResult
	lost     error         // of appClient.hold
	untrue   error         // of truthWatch.judge
	stall    time.Duration // the longest of the test's machine
}

type requestResult struct {
	at  time.Duration
	err error
}

type statusResult struct {
	at         time.Duration
	node, text string
	code       int
}

// statusLag is how long status may differ from what the client sees.
const statusLag = 5 * time.Second

// outage returns all time without service, and the first failure.
func (o observation) outage() (total time.Duration, first error) {
	for _, r := range o.requests {
		if r.err == nil {
			continue
		}
		total += requestEvery
		if first == nil {
			first = fmt.Errorf("after %v: %w", r.at.Round(time.Millisecond), r.err)
		}
	}
	return total, first
}

func (o observation) String() string {
	total, _ := o.outage()
	if o.lost != nil {
		return fmt.Sprintf("%v without service; %v", total, o.lost)
	}
	return fmt.Sprintf("%v without service; nothing lost", total)
}

// noWorseThan tightens a step's limits to what the client saw under keepalived. The margin is for the
// phase of a check, which differs between the two runs.
func (step eventStep) noWorseThan(keepalived observation) eventStep {
	theirs, _ := keepalived.outage()
	step.outage = min(step.outage, theirs+max(time.Second, step.outage/4))
	step.cuts = step.cuts && keepalived.lost != nil
	return step
}

func (o observation) judge(step eventStep) error {
	var errs []error
	if total, first := o.outage(); total > step.outage+4*o.stall {
		errs = append(errs, fmt.Errorf("%v without service, want at most %v; first %w", total, step.outage, first))
	}
	if excused := step.cuts && errors.Is(o.lost, errCut); !excused {
		errs = append(errs, o.lost)
	}
	return errors.Join(append(errs, o.untrue, o.judgeQuiet(step))...)
}

// judgeQuiet finds an alarm in a step that gives no cause for one.
func (o observation) judgeQuiet(step eventStep) error {
	for _, st := range o.statuses {
		if step.quiet && st.code != 0 {
			return fmt.Errorf("an alarm without a cause: after %v, %s said %q", st.at.Round(time.Millisecond), st.node, st.text)
		}
	}
	return nil
}

func TestJudgeOfTheRecipes(t *testing.T) {
	for _, c := range []struct {
		name string
		// One character is a second: x for a failed request, and the exit code of status.
		requests, statuses string
		lost               error
		step               eventStep
		want               string
	}{
		{"a harmless step alarms", "...", "010", nil, eventStep{quiet: true}, "without a cause"},
		{"a long outage", ".x.", "000", nil, eventStep{}, "without service"},
		{"a crash cuts", "...", "000", errCut, eventStep{cuts: true}, "<nil>"},
		{"keepalived does not cut", "...", "000", errCut, eventStep{cuts: true}.noWorseThan(observation{}), "was cut"},
		{"a crash loses data", "...", "000", errors.New("a key is gone"), eventStep{cuts: true}, "key is gone"},
	} {
		seen := observation{lost: c.lost}
		for i := range len(c.requests) {
			r := requestResult{at: time.Duration(i) * time.Second}
			if c.requests[i] == 'x' {
				r.err = errors.New("refused")
			}
			seen.requests = append(seen.requests, r)
			seen.statuses = append(seen.statuses, statusResult{at: r.at, code: int(c.statuses[i] - '0')})
		}
		if got := fmt.Sprint(seen.judge(c.step)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
