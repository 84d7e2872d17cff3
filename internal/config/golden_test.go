package config_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

func list(diags []config.Diagnostic) string {
	var b strings.Builder
	for _, d := range diags {
		b.WriteString(d.String() + "\n")
	}
	return b.String()
}

// TestDiagnosticsMatchGoldenFiles compares the diagnostics of each testdata/*.conf with the
// .want file beside it.
func TestDiagnosticsMatchGoldenFiles(t *testing.T) {
	names, err := filepath.Glob("testdata/*.conf")
	broken, err2 := filepath.Glob("testdata/broken/*.conf")
	if err != nil || err2 != nil || len(names) == 0 || len(broken) < 25 {
		t.Fatal("test data is missing", err, err2)
	}
	names = append(names, broken...)
	for _, name := range names {
		t.Run(filepath.Base(name), func(t *testing.T) {
			data, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			cfg, diags := config.LoadBytes(filepath.Base(name), data, machine())
			if (cfg == nil) != config.HasErrors(diags) {
				t.Errorf("configuration %v with errors %v", cfg, config.HasErrors(diags))
			}
			got := list(diags)
			golden(t, strings.TrimSuffix(name, ".conf")+".want", got)
		})
	}
}

// golden compares a text with a file, or writes it there.
func golden(t *testing.T, name, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(name, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s: got:\n%s\nwant:\n%s", name, got, want)
	}
}
