// Command results keeps the table of the long suites in internal/lab/README.md. Run it in the repository's root.
//
//	results record SUITE COMMIT passed|failed SECONDS   enter a run
//	results mark                                        mark the results whose code has changed
//	results check                                       fail if a mark is missing or wrong
//	results release                                     fail unless every suite has passed on today's code
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

const page = "internal/lab/README.md"

var errUsage = errors.New("usage: results record SUITE COMMIT passed|failed SECONDS | mark | check | release")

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
	changedSince := newRepository(".").changedSince
	if err := t.mark(changedSince); err != nil {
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
	case len(args) == 5 && args[0] == "record":
		took, err := strconv.Atoi(args[4])
		o := outcome(args[3])
		if isResult := o == passed || o == failed; err != nil || !isResult {
			return errUsage
		}
		if err := t.record(args[1], o, time.Duration(took)*time.Second, args[2]); err != nil {
			return err
		}
		if err := t.mark(changedSince); err != nil { // the code may have changed during the run
			return err
		}
	default:
		return errUsage
	}
	return os.WriteFile(page, []byte(t.String()), 0o644)
}
