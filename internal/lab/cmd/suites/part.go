package main

import (
	"fmt"
	"slices"
	"strings"
)

// A part is one command of a suite.
type part struct {
	// name is "SUITE" or "SUITE/PART".
	name, command string
	// One of the sizes is appended to the command.
	full, quick, gate string
	lane              lane
	// covers has the paths whose code no other part tests. A change below one of them adds the part to the gate.
	covers []string
	// gateOnly marks a part whose tests the nightly run has elsewhere.
	gateOnly bool
}

// A lane says when the gate runs a part.
type lane int

const (
	// onChange is for the parts outside the gate. Those that a change adds run last, one at a time.
	onChange lane = iota
	// alone runs first, and has the machine to itself.
	alone
	// realTime parts run one after the other, because busy daemons starve each other.
	realTime
	// virtualTime parts run beside those, at the lowest priority.
	virtualTime
)

func (p part) line(size string) string { return strings.TrimSpace(p.command + " " + size) }

func (p part) suite() string {
	suite, _, _ := strings.Cut(p.name, "/")
	return suite
}

// choose returns the parts that some names select, or all parts for no name.
func choose(all []part, names []string) ([]part, error) {
	var known []string
	for _, p := range all {
		known = append(known, p.suite(), p.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("no suite or part %q\nhint: -list shows the names", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p part) bool {
		return len(names) > 0 && !slices.Contains(names, p.name) && !slices.Contains(names, p.suite())
	}), nil
}

// inGate returns the parts of the gate, with those that the changed files add.
func inGate(all []part, changed []string) []part {
	return slices.DeleteFunc(slices.Clone(all), func(p part) bool {
		return p.lane == onChange && !slices.ContainsFunc(changed, p.isOnlyTestOf)
	})
}

func (p part) isOnlyTestOf(file string) bool {
	isCode := !strings.HasSuffix(file, "_test.go") && !strings.HasSuffix(file, ".md")
	return isCode && slices.ContainsFunc(p.covers, func(path string) bool { return strings.HasPrefix(file+"/", path+"/") })
}
