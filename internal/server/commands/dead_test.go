package commands

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

func TestWhichSilentMemberIsReplaced(t *testing.T) {
	// A letter is a member: V a voter, N a nonvoter, D a drained voter; lower case is silent.
	members := func(letters string) (out []liveness) {
		for i, c := range letters {
			node := state.NodeRecord{ID: string(rune('0' + i)), Drained: c == 'd'}
			out = append(out, liveness{node: node, voter: c != 'n' && c != 'N', heard: c < 'a'})
		}
		return out
	}
	for _, tt := range []struct {
		name     string
		minutes  [3]string
		lastTerm uint64
		want     string
	}{
		{"one of four", [3]string{"VVVv", "VVVv", "VVVv"}, 1, "3"},
		{"one of three stays", [3]string{"VVv", "VVv", "VVv"}, 1, ""},
		{"until its replacement votes", [3]string{"VVv", "VVvN", "VVvV"}, 1, "2"},
		{"which a nonvoter does not", [3]string{"VVvN", "VVvN", "VVvN"}, 1, ""},
		{"one that never ran", [3]string{"Vn", "Vn", "Vn"}, 1, "1"},
		{"not long enough", [3]string{"VVVV", "VVVv", "VVVv"}, 1, ""},
		{"heard in between", [3]string{"VVVv", "VVVV", "VVVv"}, 1, ""},
		{"another leader may have heard it", [3]string{"VVVv", "VVVv", "VVVv"}, 3, ""},
		{"drained", [3]string{"VVVd", "VVVd", "VVVd"}, 1, ""},
	} {
		var w deadWatch
		w.step(0, 1, 2*time.Minute, members(tt.minutes[0]))
		w.step(time.Minute, 1, 2*time.Minute, members(tt.minutes[1]))
		if got, _ := w.step(2*time.Minute, tt.lastTerm, 2*time.Minute, members(tt.minutes[2])); got.ID != tt.want {
			t.Errorf("%s: removes %q, want %q", tt.name, got.ID, tt.want)
		}
	}
}
