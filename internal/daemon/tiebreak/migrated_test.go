package tiebreak_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestMigratedPairKeepsKeepalivedsTimeoutUnlessChosen(t *testing.T) {
	const earlier, keeps = "#\n# replaces: {}\n", "#\n" + `# replaces: {"keeps_timeout":true}` + "\n"
	const auto = "raft {\nheartbeat_timeout auto\n}\n"
	for name, tt := range map[string]struct {
		head, standbys string
		want           time.Duration
	}{
		"migrated now":              {keeps, keeps, 3 * time.Second},
		"only the owner has a hook": {keeps, earlier, 3 * time.Second},
		"migrated earlier":          {earlier, earlier, dt.Heartbeat},
		"a line":                    {keeps + auto, keeps + auto, dt.Heartbeat},
	} {
		t.Run(name, func(t *testing.T) {
			dt.Run(t, func(t *testing.T, w *dt.World) {
				owner, standby := w.Add(tt.head+dt.File(100)), w.Add(tt.standbys+dt.File(100))
				owner.Init()
				owner.Start()
				w.AwaitVoters(owner)
				testutil.Must(t, standby.Join(owner, dt.JoinOptions{}))
				standby.Start()
				time.Sleep(30 * time.Second)
				st := standby.Status()
				if got := st.Cluster.HeartbeatTimeout; got != tt.want.Seconds() || st.Tiebreak.Mode != "lan" {
					t.Errorf("the timeout is %v s under tiebreak %s, want %v under lan", got, st.Tiebreak.Mode, tt.want)
				}
				if why := st.Cluster.Heartbeat.Why; strings.Contains(why, "migrate") != (tt.want != dt.Heartbeat) {
					t.Errorf("status explains the timeout by %q", why)
				}
				dt.Must[api.SetResult](owner, api.PathSet, api.SetRequest{Set: state.SetCommand{Timeout: new(dt.Heartbeat)}})
				time.Sleep(30 * time.Second)
				if got := standby.Status().Cluster.HeartbeatTimeout; got != dt.Heartbeat.Seconds() {
					t.Errorf("after set --timeout the timeout is %v s, want %v", got, dt.Heartbeat)
				}
			})
		})
	}
}
