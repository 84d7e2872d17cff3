package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// needs has the sequences or faults that would have failed without each exception of the judge.
type needs map[string][]string

// take records the lines "needs EXCEPTION: SEQUENCE" of a batch, and returns its other lines.
func (n needs) take(out []byte) (rest []byte) {
	for line := range strings.Lines(string(out)) {
		if need, ok := strings.CutPrefix(line, "needs "); ok {
			name, sequence, _ := strings.Cut(strings.TrimSpace(need), ": ")
			n[name] = append(n[name], sequence)
		} else {
			rest = append(rest, line...)
		}
	}
	return rest
}

func (n needs) print() {
	if len(n) == 0 {
		fmt.Println("no excuse was needed")
	}
	for _, name := range slices.Sorted(maps.Keys(n)) {
		shortest := slices.MinFunc(n[name], func(a, b string) int { return len(a) - len(b) })
		fmt.Printf("%5d needed %s, such as %q\n", len(n[name]), name, shortest)
	}
}
