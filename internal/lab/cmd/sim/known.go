package main

import (
	"fmt"
	"regexp"
)

// A knownFinding is a failure that docs/known-issues.md describes. It is printed, and fails no run, so that
// a new failure can. Seeds and batches change with the code, so it goes by its text. Never list two owners.
type knownFinding struct {
	name string
	// text matches all that a simulation prints about the finding.
	text *regexp.Regexp
}

var knownFindings = []knownFinding{
	{"up to 18 ARP frames in a second after two faults", regexp.MustCompile(`(?m)^.*; .*\n\ttoo much ARP, .*: n\d sends 1[6-8] frames in a second\n`)},
	{"status promises a failover too early after a pause", regexp.MustCompile(
		`(?m)^seed \d+: FAILED at fault \d+: P7: just after "stall" under register, .*\n`)},
}

var testVerdict = regexp.MustCompile(`(?m)^(--- FAIL: TestRange .*|FAIL)\n`)

// knownIn returns the names of the findings in the output of a failed run, or nil if it has anything else.
func knownIn(out []byte) (names []string) {
	for _, k := range knownFindings {
		if k.text.Match(out) {
			names, out = append(names, k.name), k.text.ReplaceAll(out, nil)
		}
	}
	if len(testVerdict.ReplaceAll(out, nil)) > 0 {
		return nil
	}
	return names
}

// failedAnew prints the output of a run, and reports whether it has failed for more than known findings.
func failedAnew(out []byte, err error) bool {
	if fmt.Printf("%s", out); err == nil {
		return false
	}
	names := knownIn(out)
	for _, name := range names {
		fmt.Println("known:", name)
	}
	return names == nil
}
