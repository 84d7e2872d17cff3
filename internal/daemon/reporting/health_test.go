package reporting_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A pager records the states that notify_health has told.
type pager struct {
	mu     sync.Mutex
	states []string
}

func (p *pager) Run(_ context.Context, c script.Command) script.Result {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, variable := range c.Env {
		if state, ok := strings.CutPrefix(variable, "RAFTVIP_HEALTH="); ok {
			p.states = append(p.states, state)
		}
	}
	return script.Result{Exited: true}
}

// expect waits for longer than any message does.
func (p *pager) expect(t *testing.T, after string, want ...string) {
	t.Helper()
	time.Sleep(140 * time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.states, want) {
		t.Errorf("after %s, the messages are %q, want %q", after, p.states, want)
	}
	p.states = nil
}

func pagedCluster(t *testing.T, w *dt.World, nodes int) (all []*dt.Machine, p *pager) {
	p = new(pager)
	for i := range nodes {
		m := w.Add("raft {\n notify_health /bin/true\n}\n" + dt.File(150-i))
		if m.RunHook = p; i == 0 {
			m.Init()
		} else {
			testutil.Must(t, m.Join(all[0], dt.JoinOptions{}))
		}
		m.Start()
		all = append(all, m)
		w.AwaitVoters(all...)
	}
	time.Sleep(10 * time.Second)
	return all, p
}

func TestDeadStandbyIsToldOnceButRoutineWorkIsNot(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all, p := pagedCluster(t, w, 2)
		owner, standby := all[0], all[1]
		owner.Stop()
		time.Sleep(time.Minute)
		owner.Start()
		p.expect(t, "a reboot")

		dt.Must[api.Done](standby, api.PathDrain, api.DrainRequest{Node: "n2", Drained: true})
		standby.Stop()
		p.expect(t, "a drain")
		standby.Start()
		w.AwaitVoters(all...)
		dt.Must[api.Done](standby, api.PathDrain, api.DrainRequest{Node: "n2"})

		standby.Kill()
		p.expect(t, "the standby's death", "degraded")
		owner.Stop()
		owner.Start()
		p.expect(t, "a restart of the survivor")
		standby.Start()
		p.expect(t, "the standby's return", "healthy")
	})
}

func TestNodeWithoutALeaderTellsItsHealth(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all, p := pagedCluster(t, w, 3)
		all[0].Kill()
		all[1].Kill()
		time.Sleep(10 * time.Second)
		p.expect(t, "the loss of the majority", string(all[2].Status().Health.State))
	})
}
