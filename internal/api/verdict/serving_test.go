package verdict

import (
	"strings"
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

// A hosted server's instance has no address. A panic here would end the daemon on every node.
func TestEachFaultOfAnInstanceWithoutAddressesIsJudged(t *testing.T) {
	now := time.Now()
	want := map[string]string{
		"weak-check":       "script chk can never move web: ",
		"owner-unselected": "lb1 serves web without having the role: ",
	}
	for _, c := range statusCases(now) {
		st := healthy()
		c.change(&st)
		for i := range st.Groups {
			st.Groups[i].Addresses, st.Groups[i].Addressless = nil, []string{"web"}
		}
		for i := range st.VRRP {
			st.VRRP[i].Addresses = nil
		}
		Judge(&st, now, nil)
		if text, named := want[c.codes]; named && (codesOf(st) != c.codes || !strings.HasPrefix(st.Problems[0].Text, text)) {
			t.Errorf("Judge found %v, want %s: %s", st.Problems, c.codes, text)
		}
		delete(want, c.codes)
	}
	if len(want) > 0 {
		t.Errorf("no case has the problems %v", want)
	}
}
