package routed

import (
	"testing"
	"time"
)

// factsOf has a letter for each situation of a node.
var factsOf = map[rune]Facts{
	's': {Follows: true, Hooks: Hooks{Idle: true}},                                   // a standby
	'x': {Hooks: Hooks{Idle: true}},                                                  // it hears no peer
	'C': {Tenure: Tenure{Owning: true}, Backed: true, Hooks: Hooks{Claiming: true}},  // its master hook runs
	'O': {Tenure: Tenure{Owning: true}, Backed: true},                                // a settled owner
	'R': {Tenure: Tenure{Owning: true}, Backed: true, Hooks: Hooks{Releasing: true}}, // an older hook still runs
	'A': {Tenure: Tenure{Owning: true}, StandsIn: true},                              // it owns alone
	'c': {Follows: true, Hooks: Hooks{Claiming: true}},                               // its hooks have not seen the hand-over
	'r': {Follows: true, Hooks: Hooks{Releasing: true}},                              // its hooks give the group up
	'p': {Tenure: Tenure{Pauses: true}, Follows: true, Hooks: Hooks{Idle: true}},     // it pauses before it preempts
}

func TestWhenThePeerIsAsked(t *testing.T) {
	for _, tt := range []struct{ name, steps, want string }{
		{"a standby", "sxs", "..."},
		{"a hand-over", "COrs", "...."},
		{"a hand-over during the master hook", "CCcrss", "....!."},
		{"a stand-in that loses", "sxAArrs", "......!"},
		{"a stand-in that wins", "sxAAOrs", "......."},
		{"an owner that gives up in a split", "OAxxs", "....!"},
		{"an owner whose peer returns", "OAAOrs", "......"},
		{"a hook outlasts two moves", "CrRrs", "....!"},
		{"a node that would have preempted", "Orsppps", "...!..."},
	} {
		var d Doubt
		got := ""
		for i, step := range tt.steps {
			var ask bool
			d, ask = d.Step(time.Unix(int64(i+1), 0), factsOf[step])
			if ask {
				d = d.Asked()
			}
			got += map[bool]string{false: ".", true: "!"}[ask]
		}
		if got != tt.want {
			t.Errorf("%s: the peer is asked at %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestOverlapCoversTheTimeAlone(t *testing.T) {
	var d Doubt
	for i, step := range "sxAAAr" {
		d, _ = d.Step(time.Unix(int64(i+1), 0), factsOf[step])
	}
	if got, want := d.Overlap(time.Unix(10, 0)), (Overlap{Lasted: 2 * time.Second, EndedAgo: 5 * time.Second}); got != want {
		t.Errorf("Overlap = %+v, want %+v", got, want)
	}
}
