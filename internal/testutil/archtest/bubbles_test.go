package archtest

import (
	"path/filepath"
	"slices"
	"testing"
)

// TestSynctestIsUsedOnlyThroughItsWrapper: a test that calls synctest.Test itself crashes once in many runs.
func TestSynctestIsUsedOnlyThroughItsWrapper(t *testing.T) {
	for _, p := range list(t) {
		// The simulation of whole nodes is built without the detector.
		if p.path == "internal/testutil" || p.path == "internal/lab/cmd/sim" {
			continue
		}
		files, err := filepath.Glob(filepath.Join("..", "..", "..", filepath.FromSlash(p.path), "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if slices.Contains(selected(t, file, "testing/synctest"), "Test") {
				t.Errorf("%s uses synctest.Test: use testutil.Synctest", file)
			}
		}
	}
}
