package main

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"
)

// results are what the gate has seen of one commit.
type results struct {
	Attempts map[string][]attempt `json:"attempts"` // by part
	// Took is the time of the gate, with its repetitions. TookForChanges is that of the parts which changes have added.
	Took           time.Duration `json:"took"`
	TookForChanges time.Duration `json:"took_for_changes"`
}

func (r results) passed(name string) bool {
	all := r.Attempts[name]
	return len(all) > 0 && all[len(all)-1].Passed
}

// report shows each attempt, so that a repetition hides no failure. due are the parts that have not passed.
func (r results) report(commit string, parts []part) (text string, due []string) {
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PART\tRESULT")
	for _, p := range parts {
		var outcomes []string
		for _, a := range r.Attempts[p.name] {
			outcome := "FAILED after "
			if a.Passed {
				outcome = "passed in "
			}
			outcomes = append(outcomes, outcome+a.Took.String())
		}
		if outcomes == nil {
			outcomes = []string{"not run"}
		}
		name := p.name
		if p.lane == onChange {
			name += " (for a change)"
		}
		fmt.Fprintf(table, "%s\t%s\n", name, strings.Join(outcomes, ", then "))
		if !r.passed(p.name) {
			due = append(due, p.name)
		}
	}
	_ = table.Flush() // a Builder cannot fail
	fmt.Fprintf(&b, "\ncommit %s: %d of %d parts have passed; the gate took %v, and the parts for changes %v\n",
		commit, len(parts)-len(due), len(parts), r.Took.Round(time.Second), r.TookForChanges.Round(time.Second))
	return b.String(), due
}
