//go:build nightly

package e2e

import (
	"os"
	"path/filepath"
	"sync"
)

// This file builds the releases that a test needs for their own behaviour, whichever release is the previous one.

var (
	release040 = releaseAt("55039196")
	release110 = releaseAt("b6e7f973")
)

// releaseAt returns a function that builds the raftvip of a commit once. Call binary before that function.
func releaseAt(commit string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		dir := filepath.Join(built.dir, commit)
		if _, err := os.Stat(filepath.Join(dir, "raftvip")); err == nil { // see EnvBuildDir
			return filepath.Join(dir, "raftvip"), nil
		}
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", err
		}
		return buildCommit(dir, commit, "./cmd/raftvip")
	})
}
