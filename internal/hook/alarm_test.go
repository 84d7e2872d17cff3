package hook

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWhenHealthIsTold(t *testing.T) {
	// Each letter is a second: healthy (-), degraded (d, e) or in an outage (O, P).
	troubles := map[rune]Trouble{'d': {Code: "d"}, 'e': {Code: "e"}, 'O': {Code: "O", Outage: true}, 'P': {Code: "P", Outage: true}}
	n := strings.Repeat
	for _, tt := range []struct {
		name    string
		told    rune
		seconds string
		want    []string
	}{
		{"a failover", '-', n("O", 5) + n("d", 60) + n("-", 300), nil},
		{"a reboot", '-', n("d", 100) + n("-", 300), nil},
		{"a dead standby, and its return", '-', n("d", 300) + n("-", 300), []string{"120 d", "420 -"}},
		{"an outage of a degraded pair", '-', n("d", 200) + n("O", 20) + n("d", 200), []string{"120 d", "210 O", "340 d"}},
		{"an outage that flaps", '-', n(n("O", 15)+n("-", 45), 60) + n("-", 100), []string{"10 O", "3675 -"}},
		{"outages that replace each other", '-', n(n("O", 4)+n("P", 4), 100), []string{"10 O"}},
		{"faults that replace each other", '-', n(n("d", 50)+n("e", 50), 20), []string{"120 d"}},
		{"a fault with short outages", '-', n(n("d", 55)+n("O", 5), 3), []string{"120 d"}},
		{"another fault", '-', n("d", 200) + n("e", 200), []string{"120 d", "320 e"}},
		{"a restart with the same fault", 'd', "-e" + n("d", 600), nil},
		{"a restart that cures the fault", 'd', n("-", 600), []string{"120 -"}},
	} {
		began := time.Unix(1e9, 0)
		a := newAlarm(troubles[tt.told], began)
		var got []string
		for i, c := range tt.seconds {
			next, tell := a.observe(troubles[c], began.Add(time.Duration(i)*time.Second))
			if a = next; tell {
				a.told, got = a.seen, append(got, fmt.Sprintf("%d %c", i, c))
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: told %q, want %q", tt.name, got, tt.want)
		}
	}
}
