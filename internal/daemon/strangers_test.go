package daemon_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestBothClustersWithOneSecretNameEachOther(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(100), daemontest.File(100), daemontest.File(100))
		first := all[0]
		wipe := func(peers ...string) {
			first.Stop()
			testutil.Must(t, os.RemoveAll(first.Dir))
			first.InstallPeer(false)
			first.WriteConfig("raft {\n secret_file " + first.Dir + "/secret\n peers " + strings.Join(peers, " ") + "\n}\n" + daemontest.File(100))
			first.Start()
		}
		wipe(first.Address())
		time.Sleep(21 * time.Second)
		for m, other := range map[*daemontest.Machine]string{first: "n2", all[1]: "n1", all[2]: "n1"} {
			if why := m.Status().Health.Reason; !strings.Contains(why, "a second cluster") || !strings.Contains(why, other+" at") {
				t.Errorf("%v says: %s", m, why)
			}
		}
		wipe(first.Address(), all[1].Address(), all[2].Address())
		w.ForgetOverlaps()
		w.AwaitHealthy(all...)
	})
}
