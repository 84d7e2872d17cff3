package health

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
)

// FuzzHealthReport: whatever a member says of itself, it is not chosen while it is a witness or drained,
// and a sound node stays eligible.
func FuzzHealthReport(f *testing.F) {
	const sound = `{"check":{"ready":true,"priority":100},"groups":{"g1":{"check":{"ready":true,"priority":100}}}}`
	f.Add([]byte(sound))
	f.Add([]byte(`{"check":{"ready":true,"priority":255,"preempt_delay":-1},"out":["V"],"faults":["x"],"take":{},"groups":{"g1":null}}`))
	s := state.New()
	s.Nodes = map[string]state.NodeRecord{
		"sound": {ID: "sound", Name: "sound"}, "liar": {ID: "liar", Name: "liar"},
		"witness": {ID: "witness", Name: "witness", Witness: true}, "drained": {ID: "drained", Name: "drained", Drained: true},
	}
	yes := func(string) bool { return true }
	f.Fuzz(func(t *testing.T, raw []byte) {
		reports := new(Reader).Read([]Report{{NodeID: "sound", Raw: []byte(sound)}, {NodeID: "liar", Raw: raw}, {NodeID: "witness", Raw: raw}, {NodeID: "drained", Raw: raw}})
		for _, group := range []string{state.DefaultGroup, "g1"} {
			nodes := Candidates(s, group, "sound", In(group, reports), yes, yes, false)
			policy.Step(policy.State{}, time.Hour, "sound", true, nodes)
			if ranked := policy.Rank(nodes, "sound"); !slices.Contains(ranked, "sound") || slices.Contains(ranked, "witness") || slices.Contains(ranked, "drained") {
				t.Errorf("%s: ranked %v", group, ranked)
			}
		}
	})
}
