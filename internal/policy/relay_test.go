package policy

import (
	"strings"
	"testing"
	"time"
)

var unplugged = Coverage{Wanted: 1, Missing: 1, Unplugged: true, Reason: "interface eth0 is down"}

func TestRelay(t *testing.T) {
	type inputs struct {
		self, peer, witness Node
		d                   Decision
		Tenure
	}
	fault := func(in *inputs) {
		in.self.Coverage, in.self.Faults, in.d.Release = Coverage{}, []string{"script failed"}, true
	}
	for name, c := range map[string]struct {
		change func(*inputs)
		want   string
	}{
		"the owner is unplugged":               {func(*inputs) {}, "w"},
		"it is in FAULT, and has released":     {func(in *inputs) { fault(in); in.Owns = false }, "w"},
		"it has yet to release":                {fault, ""},
		"it stops":                             {func(in *inputs) { in.self.Faults, in.Owns = []string{Stopping}, false }, ""},
		"only its announcer fails":             {func(in *inputs) { in.self.Coverage.Unplugged = false }, ""},
		"only its check fails":                 {func(in *inputs) { in.self.Coverage, in.self.Degraded = Coverage{}, true }, ""},
		"it is a hybrid backup":                {func(in *inputs) { in.self.Coverage = Coverage{} }, ""},
		"another node can take over":           {func(in *inputs) { in.d = Decision{Transfer: true, To: "c"} }, "c"},
		"it reaches its peer":                  {func(in *inputs) { in.peer.Connected = true }, ""},
		"the peer is drained":                  {func(in *inputs) { in.peer.Drained = true }, ""},
		"the witness is lost too":              {func(in *inputs) { in.witness.Connected = false }, ""},
		"the nodes may yet find each other":    {func(in *inputs) { in.Unable = 2 * time.Second }, ""},
		"its hook may raise the link":          {func(in *inputs) { in.self.HasMasterHook, in.Unable = true, 9*time.Second }, ""},
		"its hook has not raised the link":     {func(in *inputs) { in.self.HasMasterHook, in.Unable = true, 10*time.Second }, "w"},
		"it has a hook, and has lost its link": {func(in *inputs) { in.self.HasMasterHook, in.WasFit = true, true }, "w"},
		"the witness has handed back":          {func(in *inputs) { in.witness.HandedOver = true }, ""},
		"the leader has served since":          {func(in *inputs) { in.witness.HandedOver, in.WasFit = true, true }, "w"},
	} {
		in := inputs{
			self: Node{ID: "a", Self: true, Voter: true, Coverage: unplugged}, peer: Node{ID: "b", Voter: true},
			witness: Node{ID: "w", Witness: true, Voter: true, Connected: true}, Tenure: Tenure{Unable: relayAfter, Owns: true},
		}
		c.change(&in)
		got := Relay(in.d, in.Tenure, in.self, []Node{in.self, in.peer, in.witness})
		if got.To != c.want || got.Transfer != (c.want != "") || got.Release != in.d.Release {
			t.Errorf("%s: Relay = %+v, want a transfer to %q", name, got, c.want)
		}
	}
}

func TestWitnessWaitsForALink(t *testing.T) {
	a := Node{ID: "a", Voter: true, Connected: true, CaughtUp: true, Ready: true, Coverage: unplugged}
	witness := Node{ID: "w", Witness: true, Voter: true}
	if _, d := Step(State{}, time.Second, "w", false, []Node{a, witness}); d.Transfer || !strings.Contains(d.Reason, unplugged.Reason) {
		t.Errorf("beside an unplugged node: %+v", d)
	}
	faulty := Node{ID: "a", Voter: true, Connected: true, Faults: []string{"script failed"}}
	if _, d := Step(State{}, time.Second, "w", false, []Node{faulty, witness}); !strings.Contains(d.Reason, "fault of a: script failed") {
		t.Errorf("beside a node in FAULT: %+v", d)
	}
	a.Coverage.Unplugged = false // only a takeover can show whether any other obstacle is gone
	if _, d := Step(State{}, time.Second, "w", false, []Node{a, witness}); d.To != "a" {
		t.Errorf("beside a node with a link: %+v", d)
	}
}

func TestDropsAddUp(t *testing.T) {
	// Each character is a second in which the leader can serve (.) or cannot (x).
	for seconds, want := range map[string]time.Duration{
		"..xxx":            2 * time.Second,
		"xx.":              0,
		"xx.xx":            3 * time.Second,
		"x.x.x.x":          3 * time.Second,
		"xx.........xx":    3 * time.Second,
		"xx..........xx":   time.Second,
		"xxxxxxxxxxxx.xx":  time.Second,
		"x.xxxxxxxxxxx.xx": time.Second,
		"xxxx.xx":          5 * time.Second,
		"xxxxx.xx":         time.Second,
	} {
		var d Drops
		var got time.Duration
		for i, c := range seconds {
			got = d.Note(time.Duration(i)*time.Second, c == '.')
		}
		if got != want {
			t.Errorf("%s: Note = %v, want %v", seconds, got, want)
		}
	}
}
