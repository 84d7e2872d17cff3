package owner

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// It stops answering at the first failure, and waits neither for a pause nor for other groups.
func TestDrainedOwnerAsksTheNextNode(t *testing.T) {
	g := &fakeGroup{unready: "id3", wake: make(chan struct{}), state: state.State{
		ClusterID: "c", Nodes: map[string]state.NodeRecord{"id1": {ID: "id1", Name: "lb1"}, "id2": {ID: "id2", Name: "lb2"}},
	}}
	g.o = ownerOf(g)
	checkedStep(t, g.o)
	g.drained = true
	checkedStep(t, g.o)
	g.o.slot.slots = NewSlots(1)
	g.o.slot.slots.tryAcquire()
	if next := checkedStep(t, g.o); next > time.Millisecond {
		t.Errorf("pauses for %v", next)
	}
	checkedStep(t, g.o)
	if want := []string{"prepare, others wait", "transfer to id2, saying nothing, others wait"}; !slices.Equal(g.did, want) {
		t.Errorf("did %q, want %q", g.did, want)
	}
	if !reflect.DeepEqual(g.o.damping.retries, policy.Retries{}) {
		t.Errorf("failures are remembered when this node leads again: %+v", g.o.damping.retries)
	}
}
