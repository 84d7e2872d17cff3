package witness

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestFileCutShortAffectsOnlyItsCluster(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, stop := start(t, s)
		damaged, other := newPair(t, sim, 0, time.Second, "web"), newPair(t, sim, 1, time.Second)
		for _, p := range []*pair{damaged, other} {
			add(t, w, p)
			eventually(t, "three vote", func() bool { return p.voters() == 3 })
		}
		id, dir := damaged.secret.ClusterID(), w.root.dir(damaged.secret.ClusterID())
		awaitVote := func(p *pair) {
			t.Helper()
			eventually(t, "the witness votes", func() bool { return statusOf(w, p.secret.ClusterID()).State == api.WitnessVotes })
		}
		eventually(t, "it votes in both groups", func() bool { return statusOf(w, id).Groups == 2 })
		for _, name := range slices.Sorted(maps.Keys(testutil.FilesIn(t, dir))) {
			path := filepath.Join(dir, name)
			for _, cut := range testutil.Size(testutil.Cuts, testutil.Cuts[2:3]) {
				stop()
				whole, err := os.ReadFile(path)
				testutil.Must(t, err)
				length := cut(len(whole))
				testutil.Must(t, os.Truncate(path, int64(length)))
				w, stop = start(t, s)
				awaitVote(other)
				time.Sleep(retryMin / 2)
				first := statusOf(w, id)
				if first.State != api.WitnessFault { // it needs no such file, or no part beyond the cut
					awaitVote(damaged)
					continue
				}
				if len(first.Faults) != 1 || !strings.Contains(first.Faults[0], dir) || !strings.Contains(first.Faults[0], "witness add --replace") {
					t.Errorf("%s cut at %d of %d: got %q, want the place and a remedy", name, length, len(whole), first.Faults)
				}
				time.Sleep(8 * retryMin)
				if again := statusOf(w, id); !slices.Equal(again.Faults, first.Faults) {
					t.Errorf("%s cut at %d: the first try says %q, a retry %q", name, length, first.Faults, again.Faults)
				}
				// Nothing else is lost: with the file back, the next retry succeeds.
				testutil.Must(t, os.WriteFile(path, whole, 0o600))
				time.Sleep(8 * retryMin)
				awaitVote(damaged)
			}
		}
	})
}

func TestFlippedBitAffectsOnlyItsCluster(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, stop := start(t, s)
		damaged, other := newPair(t, sim, 0, time.Second, "web"), newPair(t, sim, 1, time.Second)
		for _, p := range []*pair{damaged, other} {
			add(t, w, p)
			eventually(t, "three vote", func() bool { return p.voters() == 3 })
		}
		id, dir := damaged.secret.ClusterID(), w.root.dir(damaged.secret.ClusterID())
		eventually(t, "it votes in both groups", func() bool { return statusOf(w, id).Groups == 2 })
		stop()
		files := testutil.FilesIn(t, dir)
		for _, flip := range testutil.Flips(t, files, testutil.Size(100, 5)) {
			flip.Apply(t, dir, files)
			w, stop = start(t, s)
			eventually(t, fmt.Sprintf("the witness votes in the other cluster after %v", flip), func() bool {
				return statusOf(w, other.secret.ClusterID()).State == api.WitnessVotes
			})
			time.Sleep(retryMin / 2)
			for _, fault := range statusOf(w, id).Faults {
				isThisTestsRollback := strings.Contains(fault, "rolled back") // each round restores the same files
				if !isThisTestsRollback && !strings.Contains(fault, "witness add --replace") {
					t.Errorf("%v: got %q, want a remedy", flip, fault)
				}
			}
			stop()
		}
	})
}
