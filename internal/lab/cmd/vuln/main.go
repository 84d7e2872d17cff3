// Command vuln reads the JSON output of govulncheck. It fails if the programs call vulnerable code that accepted does not list.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
)

// accepted has the reason for each finding that does not fail the check, by ID.
var accepted = map[string]string{
	"GO-2026-4736": "the entry names no fixed version, but GoBGP has had the fix (commit 583080a7) since v4.4.0",
}

// A message is one object of govulncheck's output.
type message struct {
	// Config begins each run.
	Config *struct{} `json:"config"`
	OSV    *struct {
		ID      string `json:"id"`
		Summary string `json:"summary"`
	} `json:"osv"`
	Finding *finding `json:"finding"`
}

type finding struct {
	ID           string `json:"osv"`
	FixedVersion string `json:"fixed_version"`
	// Trace begins with the vulnerable code. It names a function only if the programs call that code.
	Trace []struct {
		Module   string `json:"module"`
		Version  string `json:"version"`
		Function string `json:"function"`
	} `json:"trace"`
	summary string
}

func main() {
	if err := judge(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// judge prints one line for each vulnerability that the programs call.
func judge(scan io.Reader, out io.Writer) error {
	called, err := readCalled(scan)
	if err != nil {
		return fmt.Errorf("read the output of govulncheck: %w", err)
	}
	refused := 0
	for _, id := range slices.Sorted(maps.Keys(called)) {
		f := called[id]
		if reason, isAccepted := accepted[id]; isAccepted {
			fmt.Fprintf(out, "%s is accepted: %s\n", id, reason)
			continue
		}
		refused++
		fix := "no version has a fix"
		if f.FixedVersion != "" {
			fix = "fixed in " + f.FixedVersion
		}
		fmt.Fprintf(out, "%s in %s %s: %s; %s\n", id, f.Trace[0].Module, f.Trace[0].Version, f.summary, fix)
	}
	if refused > 0 {
		return fmt.Errorf("the programs call vulnerable code (%d not accepted)\nhint: update that module or Go, or add the ID with its reason to internal/lab/cmd/vuln/main.go", refused)
	}
	fmt.Fprintln(out, "the programs call no vulnerable code that is not accepted")
	return nil
}

// readCalled returns the findings in code that the programs call, by ID.
func readCalled(scan io.Reader) (map[string]finding, error) {
	called, summaries, began := map[string]finding{}, map[string]string{}, false
	for decoder := json.NewDecoder(scan); ; {
		var m message
		switch err := decoder.Decode(&m); {
		case errors.Is(err, io.EOF) && began:
			return called, nil
		case errors.Is(err, io.EOF):
			return nil, errors.New("it has no scan")
		case err != nil:
			return nil, err
		case m.Config != nil:
			began = true
		case m.OSV != nil:
			summaries[m.OSV.ID] = m.OSV.Summary
		case m.Finding != nil && m.Finding.isCalled():
			m.Finding.summary = summaries[m.Finding.ID]
			called[m.Finding.ID] = *m.Finding
		}
	}
}

func (f *finding) isCalled() bool { return len(f.Trace) > 0 && f.Trace[0].Function != "" }
