package owner

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// A restartedGroup has just elected this node after a restart of all nodes. lb2 was the owner.
type restartedGroup struct {
	*fakeGroup
	now time.Duration
	// heard is the last message of lb2's previous process, if one has arrived.
	heard group.HeardLeader
	// refusesFor is how long after the election lb2 refuses a hand-over.
	refusesFor time.Duration
}

func newRestartedGroup(ownersPriority int) *restartedGroup {
	g := &restartedGroup{now: time.Minute, fakeGroup: &fakeGroup{since: time.Minute, state: state.State{
		ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
		Moves: []state.Move{{Group: "default", Term: 6, To: "lb2"}},
	}}}
	g.other = func(n *policy.Node) { n.Priority, n.NoPreempt = ownersPriority, true }
	g.o = ownerOf(g.fakeGroup)
	g.o.cfg.Group, g.o.cfg.Now, g.o.startedAt = g, func() time.Duration { return g.now }, g.since-restartOverlap
	return g
}

func (g *restartedGroup) HeardLeaders() [2]group.HeardLeader { return [2]group.HeardLeader{g.heard} }

func (g *restartedGroup) Prepare(ctx context.Context, to string) error {
	if g.now < g.since+g.refusesFor {
		return state.Refuse(state.CodeNotReady, "", "it has just started")
	}
	return g.fakeGroup.Prepare(ctx, to)
}

// handsBack runs the loop until this node owns or has handed over, and reports the latter.
func (g *restartedGroup) handsBack(t *testing.T) bool {
	t.Helper()
	for g.now <= g.since+time.Second {
		g.now += checkedStep(t, g.o)
		if g.o.state == owning || slices.Contains(g.did, "prepare") {
			return g.o.state != owning
		}
	}
	t.Fatal("the group has had no owner for over a second")
	return false
}

func TestFirstLeaderOutwaitsARefusalOfTheLastOwner(t *testing.T) {
	for _, priority := range []int{120, 150} { // equal to the leader's, and higher
		for refusesFor, want := range map[time.Duration]bool{time.Millisecond: true, 500 * time.Millisecond: true, time.Hour: false} {
			g := newRestartedGroup(priority)
			g.refusesFor = refusesFor
			if got := g.handsBack(t); got != want {
				t.Errorf("priority %d, refused for %v: handed back = %v, want %v", priority, refusesFor, got, want)
			}
		}
	}
}

// A standby that restarts sooner hears the owner's previous process. So does one that starts just before a failover.
func TestOnlyALongSilenceCountsAsARestartOfAllNodes(t *testing.T) {
	for _, c := range []struct {
		name             string
		timeout, silence time.Duration
		handsBack        bool
	}{
		{"restart", 300 * time.Millisecond, 1900 * time.Millisecond, true},
		{"hand-over", 300 * time.Millisecond, 10 * time.Millisecond, false},
		{"failover", 300 * time.Millisecond, 300 * time.Millisecond, false},
		{"failover at a long timeout", 2 * time.Second, 1900 * time.Millisecond, false},
	} {
		g := newRestartedGroup(120)
		g.state.Heartbeat.Current = c.timeout
		g.heard = group.HeardLeader{NodeID: "id2", Term: 6, At: g.since - c.silence}
		if got := g.handsBack(t); got != c.handsBack {
			t.Errorf("%s: handed back = %v, want %v", c.name, got, c.handsBack)
		}
	}
}
