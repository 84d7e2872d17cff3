package clientpath

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/network/advertise"
)

func TestOtherLANIsReportedOnlyIfItLasts(t *testing.T) {
	s := &state.State{Nodes: map[string]state.NodeRecord{"a": {ID: "a"}, "b": {ID: "b"}}}
	var differs bool
	w := Watcher{Config: Config{Self: "a", OtherLANs: func(others []state.NodeRecord) (all []advertise.OtherLAN) {
		for _, n := range others {
			if differs {
				all = append(all, advertise.OtherLAN{Member: n.ID, Own: netip.MustParseAddr("192.0.2.11")})
			}
		}
		return all
	}}}
	for i, look := range []struct {
		differs bool
		want    int
	}{{false, 0}, {true, 0}, {false, 0}, {true, 0}, {true, 1}, {true, 1}, {false, 0}} {
		differs = look.differs
		if got := w.otherLANs(s); len(got) != look.want {
			t.Errorf("look %d: %v, want %d LANs", i, got, look.want)
		}
	}
}
