package main

import (
	"os"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/lab/overlay"
)

func TestMutationsApplyAndAreListed(t *testing.T) {
	t.Chdir("../../../..")
	page, err := os.ReadFile("docs/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		if _, err := overlay.Write(t.TempDir(), overlay.Patch{File: m.file, Old: m.old, New: m.new}); err != nil {
			t.Errorf("%s: %v", m.checker, err)
		}
		if row := "| `" + m.checker + "` | " + m.rule + " |"; !strings.Contains(string(page), row) {
			t.Errorf("docs/testing.md has no row %s", row)
		}
	}
}
