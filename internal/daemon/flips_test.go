package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A single node has no peer that could correct it, so it must notice all damage by itself.
func TestFlippedBitsGiveNoWrongState(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		m := w.Start("raft {\nownership separate\n}\n" + daemontest.File(100))[0]
		set := func(times int) {
			for i := range times {
				setOn(m, state.SetCommand{Prefer: new([]string{"", m.Name}[i%2])})
			}
		}
		const entriesOfASnapshot = 1100
		set(testutil.Size(entriesOfASnapshot, 0))
		time.Sleep(testutil.Size(5*time.Minute, 0))
		set(10)
		w.AwaitOwner(daemontest.VIP, m)
		stateOf := func() string {
			s := m.Node().State()
			return fmt.Sprintf("%+v %+v %+v %v", s.Instances, s.Settings, s.Heartbeat.Current, s.SortedNodes()[0].ID)
		}
		want := stateOf()
		m.Stop()

		files, refused := testutil.FilesIn(t, m.Dir), 0
		flips := testutil.Flips(t, files, testutil.Size(300, 12))
		for _, flip := range flips {
			t.Log(flip) // for a failure in AwaitOwner
			flip.Apply(t, m.Dir, files)
			damage, err := datafiles.Examine(m.Dir)
			testutil.Must(t, err)
			if err := refusal(m); err != nil {
				refused++
				if damage == nil || !strings.Contains(err.Error(), damage.Error()) || !strings.Contains(err.Error(), m.Dir) || api.HintOf(err) == "" {
					t.Errorf("%v: the daemon says %q with the hint %q, and doctor %q; want the same file, and a remedy", flip, err, api.HintOf(err), damage)
				}
				continue
			}
			w.AwaitOwner(daemontest.VIP, m)
			if got := stateOf(); got != want || damage != nil || m.Node().LogFault() != "" {
				t.Errorf("%v: the daemon runs with the fault %q, doctor finds %v, and the state is\n%s\nwant\n%s", flip, m.Node().LogFault(), damage, got, want)
			}
			m.Stop()
		}
		t.Logf("%d flips: %d were refused, and the others changed nothing", len(flips), refused)
	})
}
