package outage

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestDelayLastsFromTheTakeoverToItsEnd(t *testing.T) {
	// One character is 400 ms, with h while the owner reports a hook.
	for reports, want := range map[string]time.Duration{"h...": 0, ".hhhhhhhhh.": 4 * time.Second, "hh.......hh.": 800 * time.Millisecond, "hhhh": 0} {
		var l Log
		move := state.Move{To: "lb2", At: time.Now(), Reason: "drill"}
		last := takeover{Move: move, began: move.At}
		for i, report := range reports {
			lasting := map[rune][]cause.Delay{'h': {cause.Hooks}}[report]
			l.addDelays(last.observe(move.At.Add(time.Duration(i)*400*time.Millisecond), lasting, false))
		}
		if recorded := l.WithNotes(move); cause.Parse(l.WithNotes(recorded).Reason).Delays[cause.Hooks] != want {
			t.Errorf("%s: got %q, want %v", reports, recorded.Reason, want)
		}
	}
}

func TestLifeOfAHookThatIsTheServiceIsNoDelay(t *testing.T) {
	for ran, want := range map[time.Duration]time.Duration{90 * time.Second: 90 * time.Second, 72 * time.Hour: 0} {
		var l Log
		move := state.Move{To: "lb2", At: time.Now(), Reason: "drill"}
		last := takeover{Move: move, began: move.At}
		last.observe(move.At, []cause.Delay{cause.Hooks}, false)
		last.observe(move.At.Add(time.Minute), []cause.Delay{cause.Hooks}, true)
		l.addDelays(last.observe(move.At.Add(ran), nil, false))
		if got := l.WithNotes(move).Reason; cause.Parse(got).Delays[cause.Hooks] != want {
			t.Errorf("after %v: got %q", ran, got)
		}
	}
}

func TestHookBesideACheckCountsOnlyIfItFailed(t *testing.T) {
	for _, failed := range []bool{false, true} {
		last := takeover{began: time.Now(), checked: true, hookFailed: failed}
		last.observe(last.began, []cause.Delay{cause.Hooks}, false)
		if ended := last.observe(last.began.Add(20*time.Second), nil, false); (len(ended) > 0) != failed {
			t.Errorf("failed is %v, and the delays are %+v", failed, ended)
		}
	}
}

// Redis accepts connections before notify_master has promoted it.
func TestHookBesideACheckOfAPortKeepsItsBound(t *testing.T) {
	for url, want := range map[string]time.Duration{"http://127.0.0.1/": 0, "tcp://127.0.0.1:6379": 20 * time.Second} {
		testutil.Synctest(t, func(t *testing.T) {
			cluster := &state.State{Nodes: map[string]state.NodeRecord{"2": {ID: "2", Name: "lb2"}}}
			r := recorder{Source: Source{Self: "2", Cluster: func() *state.State { return cluster }}, outages: new(Log), takeovers: make(map[string]takeover)}
			group := Group{ID: state.DefaultGroup, Name: "default", State: cluster, Last: state.Move{To: "lb2", At: time.Now(), Reason: "drill"}}
			owner := health.Seen{Known: true}
			owner.Services, owner.MasterHooks = []api.Service{{Name: url, State: api.ServiceUp}}, []api.MasterHook{{Group: group.Name}}
			r.followTakeover(group, map[string]health.Seen{"2": owner})
			time.Sleep(20 * time.Second)
			owner.MasterHooks = nil
			r.followTakeover(group, map[string]health.Seen{"2": owner})
			if got := r.outages.WithNotes(group.Last).Reason; cause.Parse(got).Delays[cause.Hooks] != want {
				t.Errorf("with %s: %q, want %v for the hooks", url, got, want)
			}
		})
	}
}
