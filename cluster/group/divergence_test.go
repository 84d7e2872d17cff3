package group

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestDivergedStatesAreFound(t *testing.T) {
	same := func() *stateMachine { return newStateMachine(state.New(), NewBroadcast(), testutil.Logger(t, "fsm")) }
	a, b := same(), same()
	a.kept.Self, b.kept.Self = "a", "b"
	put := func(m *stateMachine, index uint64, name string) {
		s, err := m.state.Load().Apply(state.Command{PutNode: &state.NodeRecord{ID: name, Name: name}, Found: nil}, index)
		if err != nil {
			t.Fatal(err)
		}
		m.state.Store(s)
		m.kept.Keep(index, s)
	}
	for _, m := range []*stateMachine{a, b} {
		s, err := m.state.Load().Apply(state.Command{Found: &state.BootstrapCommand{ClusterID: "c", Node: state.NodeRecord{ID: "a", Name: "a"},
			Heartbeat: time.Second}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		m.state.Store(s)
		m.kept.Keep(1, s)
	}
	put(a, 2, "x")
	index, sum := a.kept.Newest()
	if b.kept.Compare("a", "a", index, sum) || len(b.kept.Findings()) > 0 {
		t.Error("an entry that is not here yet is a difference")
	}
	put(b, 2, "x")
	if b.kept.Compare("a", "a", index, sum) {
		t.Error("equal states differ")
	}
	put(a, 3, "y")
	put(b, 3, "z")
	index, sum = a.kept.Newest()
	put(b, 4, "w") // and it has gone on
	if !b.kept.Compare("a", "a", index, sum) || len(b.kept.Findings()) != 1 || b.kept.Compare("a", "a", index, sum) {
		t.Error("states that differ are no news, once")
	}
}

// A state carries a history of up to 70 kB, and a node may have 64 groups.
func TestOldStatesAreFreed(t *testing.T) {
	for _, first := range []*state.State{state.New(), state.NewGroup(state.GroupRecord{ID: "other"})} {
		first.ListVersion = 1 // founded
		m := newStateMachine(first, NewBroadcast(), testutil.Logger(t, "fsm"))
		move := func(index uint64) {
			data, err := state.EncodeCommand(state.Command{Move: &state.Move{To: "lb1"}}, first.FeatureLevel())
			if refused := m.Apply(&raft.Log{Index: index, Data: data}); err != nil || refused != nil {
				t.Fatal(err, refused)
			}
		}
		move(1)
		old := weak.Make(m.state.Load())
		if first.Group == "" {
			m.kept.Newest() // as each report does
		}
		move(2)
		runtime.GC()
		if old.Value() != nil {
			t.Errorf("group %q holds on to its last state but one", first.Group)
		}
		runtime.KeepAlive(m)
	}
}
