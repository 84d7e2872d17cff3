package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file builds older releases.

// buildCommit builds programs of a commit into an empty directory, at a priority that does not stall
// other tests. It returns the path of raftvip.
func buildCommit(dir, commit string, programs ...string) (string, error) {
	for _, argv := range [][]string{
		{"../../../.ci/unpack", commit, dir},
		append([]string{"nice", "go", "-C", dir, "build", "-buildvcs=false", "-ldflags", "-s -w -X main.version=previous", "-o", "."}, programs...),
	} {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build commit %s (a shallow clone needs git fetch --unshallow): %v: %w\n%s", commit, argv, err, out)
		}
	}
	return filepath.Join(dir, "raftvip"), nil
}

// buildPrevious is buildCommit for the previous release, or for the commit in RAFTVIP_PREVIOUS.
func buildPrevious(dir string, programs ...string) (string, error) {
	commit, err := os.ReadFile("../../../deploy/previous-release")
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	return buildCommit(dir, cmp.Or(os.Getenv("RAFTVIP_PREVIOUS"), strings.TrimSpace(string(commit))), programs...)
}

// builtOnce returns a function that calls build once, with a directory of that name. Call binary before that function.
func builtOnce(name string, build func(dir string) (string, error)) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		dir := filepath.Join(built.dir, name)
		if _, err := os.Stat(filepath.Join(dir, "raftvip")); err == nil { // see EnvBuildDir
			return filepath.Join(dir, "raftvip"), nil
		}
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return "", err
		}
		return build(dir)
	})
}

// previousRelease builds the previous release with its register driver. Call binary first.
var previousRelease = builtOnce("previous", func(dir string) (string, error) {
	return buildPrevious(dir, "./cmd/raftvip", "./cmd/raftvip-register")
})

// release110 builds the oldest release that may run beside this one, with its register driver. Call binary first.
var release110 = builtOnce("1.1.0", func(dir string) (string, error) {
	return buildCommit(dir, "b6e7f973", "./cmd/raftvip", "./cmd/raftvip-register")
})

// fromEachRelease runs test with the programs of the oldest and the newest release from which a rolling upgrade works.
func fromEachRelease(t *testing.T, test func(t *testing.T, older string)) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	oldest, newest := get[string](t)(release110()), get[string](t)(previousRelease())
	t.Parallel() // only now, because a compiler would stall the parallel tests
	t.Run("1.1.0", func(t *testing.T) { test(t, oldest) })
	t.Run("previous", func(t *testing.T) { test(t, newest) })
}
