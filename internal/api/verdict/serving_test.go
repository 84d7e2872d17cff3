package verdict

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestRoutedStandbyMayGetClientsOnlyInTheHooksFirstMinute(t *testing.T) {
	for phase, want := range map[api.HookPhase]string{api.HookRunning: "", api.HookEndless: "standby-drops"} {
		st := healthy()
		st.Tiebreak = &api.Tiebreak{Mode: "routed", Ready: true}
		st.Nodes[0].Owner, st.Nodes[0].MasterHooks = true, []api.MasterHook{{Name: "web", Group: "default", Hook: "notify_master", Phase: phase}}
		st.Nodes[1].Dropping = true
		if Judge(&st, time.Now(), nil); codesOf(st) != want {
			t.Errorf("while the hook is %s, the problems are %q, want %q", phase, codesOf(st), want)
		}
	}
}
