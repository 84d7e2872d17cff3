package daemon_test

import (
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

// usedPair returns a pair whose data directories have every kind of file: ownership groups, the pair's record and a snapshot.
func usedPair(w *daemontest.World) (owner, standby *daemontest.Machine) {
	file := func(priority int) string { return "raft {\nownership separate\n}\n" + daemontest.File(priority) }
	all := w.Start(file(150), file(100))
	w.AwaitHealthy(all...)
	const entriesOfASnapshot = 1100
	for i := range testutil.Size(entriesOfASnapshot, 0) {
		daemontest.Must[api.Done](all[0], api.PathDrain, api.DrainRequest{Node: all[1].Name, Drained: i%2 == 0})
	}
	time.Sleep(testutil.Size(5*time.Minute, 0))
	return all[0], all[1]
}

// refusal starts a daemon, and returns the error with which it ends, or nil if it keeps running.
func refusal(m *daemontest.Machine) error {
	m.Start()
	time.Sleep(3 * time.Second)
	if m.Running() {
		return nil
	}
	return m.Wait()
}

// A node either repairs a file that is cut short, or refuses to start. Its peer serves in both cases.
func TestFileCutShortIsAnErrorWithARemedy(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		owner, m := usedPair(w)
		m.Stop()
		for _, name := range slices.Sorted(maps.Keys(testutil.FilesIn(t, m.Dir))) {
			path := filepath.Join(m.Dir, name)
			for _, cut := range testutil.Size(testutil.Cuts, testutil.Cuts[2:3]) {
				whole, err := os.ReadFile(path)
				testutil.Must(t, err)
				length := cut(len(whole))
				testutil.Must(t, os.Truncate(path, int64(length)))
				before := testutil.FilesIn(t, m.Dir)
				first := refusal(m)
				if first == nil {
					w.AwaitHealthy(owner, m)
					m.Stop()
					if now, err := os.ReadFile(path); err == nil && len(now) == length { // the next cut needs the whole file
						testutil.Must(t, os.WriteFile(path, whole, 0o600))
					}
					continue
				}
				if !strings.Contains(first.Error(), m.Dir) || api.HintOf(first) == "" {
					t.Errorf("%s cut at %d of %d: got %v with the hint %q, want the place and a remedy", name, length, len(whole), first, api.HintOf(first))
				}
				if again := refusal(m); again == nil || again.Error() != first.Error() {
					t.Fatalf("%s cut at %d: the first start says %v, the second %v", name, length, first, again)
				}
				if got := testutil.FilesIn(t, m.Dir)[name]; got != before[name] {
					t.Errorf("%s cut at %d: the refused start has changed it", name, length)
				}
				if w.Owner(daemontest.VIP) != owner {
					t.Errorf("%s cut at %d: %v owns", name, length, w.Owner(daemontest.VIP))
				}
				// Nothing else is lost: with the file back, the node is a member again.
				testutil.Must(t, os.WriteFile(path, whole, 0o600))
				m.Start()
				w.AwaitHealthy(owner, m)
				m.Stop()
			}
		}
	})
}
