package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// TestPublishFillsTheManual writes a report into a copy of the real pages.
func TestPublishFillsTheManual(t *testing.T) {
	root := t.TempDir()
	for _, page := range publishedPages {
		text, err := os.ReadFile(filepath.Join("../../../..", page))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(filepath.Join(root, page)), 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(root, page), text, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	took := timingOf([]sample{{Value: 200 * ms}, {Value: 400 * ms}}, ms)
	r := &report{
		Env: trial.Env{Commit: "abc1234", Started: time.Now()}, Flags: []string{"-manual"},
		Gaps: []gap{
			{Product: pairName, Fault: "power", Gap: took},
			{Product: threeName, Fault: "power", Gap: took, Problems: []string{"no takeover"}},
			{Product: theirsName, Fault: "kill", Gap: took, Hidden: true},
			{Product: theirsName, Fault: "deaf", Gap: took, Stayed: 2},
		},
		Service: serviceResults{{Product: servedPair, Event: killed, Gaps: []time.Duration{20 * ms}}},
	}
	if err := r.save(root); err != nil {
		t.Fatal(err)
	}
	if err := publish(filepath.Join(root, r.name()+".json"), root); err != nil {
		t.Fatal(err)
	}
	for page, wants := range map[string][]string{
		"README.md": {
			"power loss | 300 / 400 | 300 / 400; 1 failed | not measured |",
			"is killed | 20.0 / 20.0 | not measured |",
			"kill -9 | not measured | not measured | both nodes answer |",
			"## Limits",
		},
		"docs/performance.md": {"Build abc1234", "The run was interrupted.", "loses power | 300 / 400 (n 2) |", "| no failover (n 2) |", "Not measured in this run."},
	} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range wants {
			if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), want) {
				t.Errorf("%s lacks %q", page, want)
			}
		}
	}
}
