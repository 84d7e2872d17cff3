package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// An observation is what the client and status saw during one step of an event.
type observation struct {
	requests []requestResult
	statuses []statusResult
	lost     error         // of appClient.hold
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

// Exit codes of "status --check".
const (
	checkHealthy = 0
	checkOutage  = 2
)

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
	return errors.Join(append(errs, o.judgeStatus(step))...)
}

// judgeStatus holds status to the client's log, in both directions.
func (o observation) judgeStatus(step eventStep) error {
	lag := max(step.lag, statusLag)
	for _, st := range o.statuses {
		served, failed := o.between(st.at-lag, st.at)
		_, failsSoon := o.between(st.at, st.at+time.Second)
		longOutage := st.at >= lag && !served && !o.clearsEarly(st)
		allServed := !failed && !failsSoon
		var wrong string
		switch {
		case st.code == checkHealthy && longOutage:
			wrong = "a green outage"
		case st.code != checkHealthy && step.quiet:
			wrong = "an alarm without a cause"
		case st.code == checkOutage && allServed && o.saidBefore(st):
			wrong = "an outage that no client saw"
		default:
			continue
		}
		return fmt.Errorf("%s: after %v, %s said %q", wrong, st.at.Round(time.Millisecond), st.node, st.text)
	}
	return nil
}

// clearsEarly reports whether status has shown the outage, and the client is served within statusLag of
// its last alarm. A database passes its check a moment before it commits again.
func (o observation) clearsEarly(st statusResult) bool {
	return slices.ContainsFunc(o.statuses, func(alarm statusResult) bool {
		served, _ := o.between(st.at, alarm.at+statusLag)
		return alarm.code != checkHealthy && alarm.at < st.at && served
	})
}

// saidBefore reports whether the node's previous verdict was the same. A single verdict can fall into a
// move that is shorter than the time between two requests.
func (o observation) saidBefore(st statusResult) bool {
	return slices.ContainsFunc(o.statuses, func(earlier statusResult) bool {
		justBefore := earlier.at < st.at && st.at-earlier.at < 2*statusEvery
		return justBefore && earlier.node == st.node && earlier.code == st.code
	})
}

// between reports whether any request of a period succeeded, and whether any failed.
func (o observation) between(from, to time.Duration) (served, failed bool) {
	for _, r := range o.requests {
		if from <= r.at && r.at <= to {
			served, failed = served || r.err == nil, failed || r.err != nil
		}
	}
	return served, failed
}

func TestJudgeOfTheRecipes(t *testing.T) {
	patient := eventStep{outage: time.Minute}
	for _, c := range []struct {
		name string
		// One character is a second: x for a failed request, and the exit code of status.
		requests, statuses string
		lost               error
		step               eventStep
		want               string
	}{
		{"status follows an outage", ".xxxxxxx..", "0002222220", nil, patient, "<nil>"},
		{"status misses an outage", ".xxxxxxx..", "0000000000", nil, patient, "green outage"},
		{"status clears a moment early", ".xxxxxxx..", "0022220000", nil, patient, "<nil>"},
		{"status clears far too early", ".xxxxxxxx.", "0022000000", nil, patient, "green outage"},
		{"status invents an outage", "..........", "0000220000", nil, patient, "no client saw"},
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
