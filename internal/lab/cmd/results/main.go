// Command results keeps the table of the long suites in docs/dev/testing.md. Run it in the repository's root.
//
//	results record SUITE passed|failed SECONDS   enter a run of HEAD
//	results mark                                 mark the results whose code has changed
//	results check                                fail if a mark is missing or wrong
//	results release                              fail unless every suite has passed on today's code
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

const page = "docs/dev/testing.md"

var errUsage = errors.New("usage: results record SUITE passed|failed SECONDS | mark | check | release")

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	text, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	t, err := parse(string(text))
	if err != nil {
		return fmt.Errorf("%s:%w", page, err)
	}
	if err := t.mark(newRepository(".").changedSince); err != nil {
		return err
	}
	switch {
	case slices.Equal(args, []string{"release"}):
		return t.refuseRelease()
	case slices.Equal(args, []string{"check"}):
		if t.String() != string(text) {
			return fmt.Errorf("%s does not mark exactly the results whose code has changed\nhint: run: make results", page)
		}
		return nil
	case slices.Equal(args, []string{"mark"}):
	case len(args) == 4 && args[0] == "record":
		if err := record(t, args[1], outcome(args[2]), args[3]); err != nil {
			return err
		}
	default:
		return errUsage
	}
	return os.WriteFile(page, []byte(t.String()), 0o644)
}

func record(t table, suite string, o outcome, seconds string) error {
	took, err := strconv.Atoi(seconds)
	if err != nil || o != passed && o != failed {
		return errUsage
	}
	commit, err := newRepository(".").head()
	if err != nil {
		return err
	}
	return t.record(suite, o, time.Duration(took)*time.Second, commit)
}
