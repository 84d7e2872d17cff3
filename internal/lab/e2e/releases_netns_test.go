//go:build nightly

package e2e

// This file builds the releases that a test needs for their own behaviour, whichever release is the previous one.

var (
	release040 = releaseAt("55039196")
	release110 = releaseAt("b6e7f973")
)

// releaseAt returns a function that builds the raftvip of a commit once. Call binary before that function.
func releaseAt(commit string) func() (string, error) {
	return builtOnce(commit, func(dir string) (string, error) { return buildCommit(dir, commit, "./cmd/raftvip") })
}
