package routed

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWhenTheOwnerRepeatsItsHookForStrays(t *testing.T) {
	// Each letter is a second: with a stray (s), with that and a client of the owner (b), with only a client (c), with a stray
	// while the hook runs (h), or with nothing (-).
	for _, tt := range []struct {
		name, seconds string
		repeats       []int
		wrong         bool
	}{
		{"the clients leave the owner", "cc" + times("s", 11), []int{12}, true},
		{"and return", "cc" + times("s", 11) + "c", []int{12}, false},
		{"and stay away during the repetition", "c" + times("s", 11) + times("h", 30), []int{11}, true},
		{"and stop", "c" + times("s", 11) + times("-", 15), []int{11}, false},
		{"both nodes get packets", times("sssssb", 50), nil, false},
		{"two strays", "cs" + times("-", 12) + "s", nil, false},
		{"rare strays", "c" + times("s"+times("-", 15), 20), nil, false},
		{"the hook runs", times("h", 200) + times("s", 9), nil, false},
		{"the provider has had its time", "h" + times("s", 120), []int{120}, true},
		{"the hook has used that time", times("h", 200) + times("s", 10), []int{209}, true},
	} {
		now := time.Unix(1e9, 0)
		var d Delivery
		var o Owner
		var repeats []int
		for i, c := range tt.seconds {
			now = now.Add(time.Second)
			if c == 'h' && !o.Claiming {
				o.Began = now
			}
			if o.Claiming = c == 'h'; o.Claiming {
				o.Ended = now
			}
			if c == 'b' || c == 'c' {
				o.Client = now
			}
			if c == 'c' || c == '-' {
				continue
			}
			next, repeat := d.Stray(now, o)
			if d = next; repeat {
				repeats = append(repeats, i)
			}
		}
		if wrong := d.Wrong(now, o.Client); !slices.Equal(repeats, tt.repeats) || wrong != tt.wrong {
			t.Errorf("%s: repetitions at %v, Wrong() = %v; want %v and %v", tt.name, repeats, wrong, tt.repeats, tt.wrong)
		}
	}
}

var times = strings.Repeat
