package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// slowestShown is how many of the slowest tests a report lists.
const slowestShown = 10

// An event is a line of go test -json; see go doc test2json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// A testID names a test. Without a test it stands for the package.
type testID struct{ pkg, test string }

// A report collects the events of one run of go test.
type report struct {
	w         io.Writer
	allowSkip *regexp.Regexp // nil allows no skip
	// output has what each unfinished test has printed.
	output  map[testID][]string
	passed  []event
	failed  []string
	skipped int
}

func newReport(w io.Writer) *report { return &report{w: w, output: make(map[testID][]string)} }

func (r *report) read(events io.Reader) error {
	for d := json.NewDecoder(events); ; {
		var e event
		if err := d.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the output of go test: %w", err)
		}
		r.add(e)
	}
}

func (r *report) add(e event) {
	id := testID{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.w, e.Output)
	case "output":
		r.output[id] = append(r.output[id], e.Output)
	case "pass", "fail", "skip":
		r.end(e, strings.Join(r.output[id], ""))
		delete(r.output, id)
	}
}

func (r *report) end(e event, output string) {
	switch {
	case e.Test == "" && e.Action == "skip": // the package has no tests
	case e.Test == "" && e.Action == "pass":
		fmt.Fprintf(r.w, "ok  \t%s\t%.3fs\n", e.Package, e.Elapsed)
	case e.Action == "pass":
		r.passed = append(r.passed, e)
	case e.Action == "skip" && r.allowSkip != nil && r.allowSkip.MatchString(output):
		r.skipped++
	default:
		fmt.Fprint(r.w, output)
		r.failed = append(r.failed, fmt.Sprintf("%s: %s %s", e.Action, e.Package, e.Test))
	}
}

// finish prints the summary. It returns an error if a test failed, or if no test ran.
func (r *report) finish() error {
	// A panic or a timeout is in the output of a test that never ended.
	for id, lines := range r.output {
		fmt.Fprintf(r.w, "--- UNFINISHED: %s %s\n%s", id.pkg, id.test, strings.Join(lines, ""))
	}
	slices.SortFunc(r.passed, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.passed[:min(slowestShown, len(r.passed))] {
		fmt.Fprintf(r.w, "%7.1f s  %s\n", e.Elapsed, e.Test)
	}
	fmt.Fprintf(r.w, "%d passed, %d failed, %d skipped\n", len(r.passed), len(r.failed), r.skipped)
	switch {
	case len(r.failed) > 0:
		return errors.New("these tests failed, or were skipped although requested:\n" + strings.Join(r.failed, "\n"))
	case len(r.passed) == 0:
		return errors.New("no test ran")
	}
	return nil
}
