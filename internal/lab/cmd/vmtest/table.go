package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A result is what the tests of a suite did on one kernel.
type result struct {
	Kernel string `json:"kernel"` // as uname -r
	Date   string `json:"date"`
	Commit string `json:"commit"`
	// Skipped has the reason of each test that was.
	Skipped map[string]string `json:"skipped,omitempty"`
	Passed  []string          `json:"passed"`
}

// The lines of go test -v.
var (
	testLine    = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\S+)`)
	messageLine = regexp.MustCompile(`^ +\w+\.go:\d+: (.*)`)
	verdictLine = regexp.MustCompile(`^ *--- (PASS|SKIP|FAIL): (\S+)`)
)

// parse reads a suite's part of a guest's console. It is an error unless the suite has ended
// well and some test has passed.
func parse(console, suite string) (result, error) {
	r := result{Skipped: map[string]string{}}
	_, text, begun := strings.Cut(console, "vmtest: begin "+suite+" ")
	text, status, ended := strings.Cut(text, "vmtest: end "+suite+" ")
	r.Kernel, text, _ = strings.Cut(text, "\n")
	var current string
	var failed []string
	lastMessage, messages := map[string]string{}, map[string]string{}
	for line := range strings.Lines(text) {
		if m := testLine.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := messageLine.FindStringSubmatch(line); m != nil {
			lastMessage[current] = m[1]
			messages[current] += line
		} else if m := verdictLine.FindStringSubmatch(line); m != nil {
			switch m[1] {
			case "PASS":
				r.Passed = append(r.Passed, m[2])
			case "SKIP":
				r.Skipped[m[2]] = lastMessage[m[2]]
			default:
				failed = append(failed, fmt.Sprintf("%s\n%.2000s", m[2], messages[m[2]]))
			}
		}
	}
	slices.Sort(r.Passed)
	switch {
	case !begun:
		return r, errors.New("the guest stopped before it")
	case !ended:
		return r, fmt.Errorf("the guest stopped in %s", current)
	case len(failed) > 0:
		return r, fmt.Errorf("failed: %s", strings.Join(failed, ""))
	case !strings.HasPrefix(status, "0\n"):
		return r, fmt.Errorf("the tests crashed in %s", current)
	case len(r.Passed) == 0:
		return r, errors.New("no test has run")
	}
	return r, nil
}

// differs names the tests that did not do as expected. A new test may pass, and may not be
// skipped. Unless the whole suite has run, tests may be absent.
func (r result) differs(expected result, whole bool) error {
	var errs []error
	for _, test := range slices.Sorted(maps.Keys(r.Skipped)) {
		if why, ok := expected.Skipped[test]; !ok || why != r.Skipped[test] {
			errs = append(errs, fmt.Errorf("%s is skipped, unlike in the table: %s", test, r.Skipped[test]))
		}
	}
	for _, test := range r.Passed {
		if why, ok := expected.Skipped[test]; ok {
			errs = append(errs, fmt.Errorf("%s passes, and the table says: %s", test, why))
		}
	}
	for _, test := range expected.Passed {
		if _, skipped := r.Skipped[test]; whole && !skipped && !slices.Contains(r.Passed, test) {
			errs = append(errs, fmt.Errorf("%s is in the table and has not run", test))
		}
	}
	return errors.Join(errs...)
}

// A table is the last result of each suite on one kernel, and what is expected of the next.
type table map[string]result

func tablePath(root string, k kernel) string {
	return filepath.Join(root, "internal", "lab", "testdata", "kernels", k.name+".json")
}

// readTable returns an empty table for a kernel that has none.
func readTable(root string, k kernel) (table, error) {
	t := table{}
	text, err := os.ReadFile(tablePath(root, k))
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", tablePath(root, k), err)
	}
	return t, nil
}

func (t table) write(root string, k kernel) error {
	text, err := json.MarshalIndent(t, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(tablePath(root, k), append(text, '\n'), 0o644)
}
