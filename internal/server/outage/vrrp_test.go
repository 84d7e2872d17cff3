package outage

import (
	"fmt"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"net/netip"
	"testing"
	"time"
)

func TestOnlyMovesToAndFromOtherRoutersAreRecorded(t *testing.T) {
	s := &state.State{Nodes: map[string]state.NodeRecord{"1": {Name: "lb1"}, "2": {Name: "lb2"}}}
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.9"), Priority: 150}
	master, backup := api.VirtualRouter{Up: true, LastMaster: peer, MasterDown: 3 * time.Second}, api.VirtualRouter{Master: peer}
	for i, step := range []struct {
		leader string
		router api.VirtualRouter
		want   string
	}{
		{"lb1", master, ""},
		{"lb1", backup, ">192.0.2.9 0s"},
		{"lb2", backup, ""},
		{"lb2", api.VirtualRouter{}, ""},
		{"lb2", master, "192.0.2.9>lb2 3s"},
		{"lb1", master, ""},
		{"lb1", backup, "lb1>192.0.2.9 0s"},
	} {
		s.Moves = append(s.Moves, state.Move{Group: "g", To: step.leader})
		got := ""
		if m, moved := vrrpMove(s, "g", step.leader, []api.VirtualRouter{step.router, step.router}); moved {
			got, s.Moves = fmt.Sprint(m.From, ">", m.To, " ", m.Gap), append(s.Moves, m)
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestMasterBetweenTwoLooksIsRecordedOnce(t *testing.T) {
	const now = time.Hour
	wall := time.Unix(100, 0)
	s := &state.State{Nodes: map[string]state.NodeRecord{"1": {Name: "lb1"}}, Moves: []state.Move{{Group: "g", To: "lb1", At: time.Unix(1, 0)}}}
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.9"), Priority: 90}
	routers := []api.VirtualRouter{{Up: true, Priority: 100, LastMaster: peer, MasterDown: 3 * time.Second, Replaced: now - 200*time.Millisecond}}
	if m, moved := missedMaster(s, "g", routers, now+time.Minute, wall.Add(time.Minute)); moved {
		t.Errorf("an old master gives %+v", m)
	}
	var got string
	for look := range 4 {
		later := time.Duration(look) * outagePoll
		m, moved := missedMaster(s, "g", routers, now+later, wall.Add(later))
		if !moved {
			m, moved = vrrpMove(s, "g", "lb1", routers)
			m.At = wall.Add(later)
		}
		if moved {
			got, s.Moves = got+fmt.Sprint(m.From, ">", m.To, " ", m.At.Sub(wall), "; "), append(s.Moves, m)
		}
	}
	if want := "lb1>192.0.2.9 -200ms; 192.0.2.9>lb1 250ms; "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
