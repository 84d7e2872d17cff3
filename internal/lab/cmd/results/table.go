package main

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file reads, changes and writes the table. It is pure.

const header = "| Suite | Checks | Size | Minutes | Result | Commit |"

// An outcome is the cell Result.
type outcome string

const (
	notRun outcome = "not run"
	passed outcome = "passed"
	failed outcome = "failed"
	// repeated keeps a failure visible until the code changes.
	repeated outcome = "failed, then passed"
)

const outdatedMark = ", **outdated**"

// runByWorkflow is the suite that the release workflow runs itself, because its database changes daily.
const runByWorkflow = "vuln"

// A row is the result of one suite. People write the cells of description.
type row struct {
	line        int // its index in the page
	suite       string
	description string
	minutes     string
	outcome     outcome
	commit      string
	outdated    bool
}

type table struct {
	lines []string
	rows  []*row
}

var rowPattern = regexp.MustCompile("^(\\| \\[?`([\\w-]+)`[^|]*\\|[^|]*\\|[^|]*)\\| ?(\\d*) \\| ([a-z, ]+) \\| ?(?:`([0-9a-f]+)`(, \\*\\*outdated\\*\\*)?)? \\|$")

// parse returns errors that begin with a line number.
func parse(page string) (table, error) {
	t := table{lines: strings.Split(page, "\n")}
	start := slices.Index(t.lines, header)
	if start < 0 {
		return t, fmt.Errorf("1: no table begins with %q", header)
	}
	for i := start + 2; i < len(t.lines) && t.lines[i] != ""; i++ {
		m := rowPattern.FindStringSubmatch(t.lines[i])
		if m == nil || !slices.Contains([]outcome{notRun, passed, failed, repeated}, outcome(m[4])) || (m[4] == string(notRun)) != (m[5] == "") {
			return t, fmt.Errorf("%d: not a result; a new suite ends with \"| | %s | |\"", i+1, notRun)
		}
		t.rows = append(t.rows, &row{line: i, description: m[1], suite: m[2], minutes: m[3], outcome: outcome(m[4]), commit: m[5], outdated: m[6] != ""})
	}
	return t, nil
}

func (r row) String() string {
	commit := ""
	if r.commit != "" {
		commit = "`" + r.commit + "`"
	}
	if r.outdated {
		commit += outdatedMark
	}
	return strings.ReplaceAll(fmt.Sprintf("%s| %s | %s | %s |", r.description, r.minutes, r.outcome, commit), "|  |", "| |")
}

// String returns the whole page.
func (t table) String() string {
	for _, r := range t.rows {
		t.lines[r.line] = r.String()
	}
	return strings.Join(t.lines, "\n")
}

// mark sets outdated in each row that has a result.
func (t table) mark(changedSince func(suite, commit string) (bool, error)) (err error) {
	for _, r := range t.rows {
		if r.commit == "" {
			continue
		}
		r.outdated, err = changedSince(r.suite, r.commit)
		if err != nil {
			return fmt.Errorf("the result of %s: %w", r.suite, err)
		}
	}
	return nil
}

// record enters a run. Call mark first.
func (t table) record(suite string, o outcome, took time.Duration, commit string) error {
	i := slices.IndexFunc(t.rows, func(r *row) bool { return r.suite == suite })
	if i < 0 {
		return fmt.Errorf("%s has no row for the suite %s", page, suite)
	}
	r := t.rows[i]
	if o == passed { // a failure may have ended early
		r.minutes = fmt.Sprint(max(math.Ceil(took.Minutes()), 1))
	}
	sameCodeHasFailed := !r.outdated && (r.outcome == failed || r.outcome == repeated)
	if o == passed && sameCodeHasFailed {
		o = repeated
	}
	r.outcome, r.commit, r.outdated = o, commit, false
	return nil
}

// refuseRelease names each suite that has not passed on the present code. Call mark first.
func (t table) refuseRelease() error {
	var due []string
	for _, r := range t.rows {
		hasPassed := r.outcome == passed || r.outcome == repeated
		if r.suite != runByWorkflow && (!hasPassed || r.outdated) {
			due = append(due, r.suite)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return errors.New("some suites have not passed on this code\nhint: run: .ci/nightly -release " + strings.Join(due, " "))
}
