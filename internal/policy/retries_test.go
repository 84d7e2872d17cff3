package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFailedTransfersAreRetriedWithBackoff(t *testing.T) {
	for _, c := range []struct {
		name  string
		fit   fitness
		nodes []string      // the eligible ones, the best first; all fail
		takes time.Duration // until an attempt has failed
		want  string        // node and ms of each attempt
	}{
		{"a fit leader asks the best node once a second", servesAll, []string{"a", "b"}, 0, "a0 a1000 a2000"},
		{"one that misses an address asks it sooner", servesPart, []string{"a", "b"}, 0, "a0 a50 a150 a350 a750 a1550 a2550"},
		{"an unfit one pauses ever longer", servesNothing, []string{"a"}, 0, "a0 a50 a150 a350 a750 a1550 a2550 a3550"},
		{"and only when all have failed", servesNothing, []string{"a", "b", "c"}, 0, "a0 b0 c0 a50 b50 c50 a150"},
		{"slow failures keep nobody from being asked", servesNothing, []string{"a", "b", "c"}, 4 * time.Second, "a0 b4000 c8000 a12050"},
	} {
		t.Run(c.name, func(t *testing.T) {
			decide := func(without []string) Decision {
				i := slices.IndexFunc(c.nodes, func(id string) bool { return !slices.Contains(without, id) })
				return Decision{Transfer: i >= 0, To: c.nodes[max(i, 0)], NextCheck: time.Minute}
			}
			var r Retries
			// The second time the failures of an hour ago are forgotten.
			for _, began := range []time.Duration{time.Hour, 2 * time.Hour} {
				var got []string
				for now := began; len(got) < len(strings.Fields(c.want)); {
					d, due := r.next(now, decide(nil), c.fit, c.fit != servesNothing, decide)
					if !due {
						now += d.NextCheck
						continue
					}
					got = append(got, fmt.Sprint(d.To, (now-began).Milliseconds()))
					r.Fail(now, now+c.takes, d.To)
					now += c.takes
				}
				if got := strings.Join(got, " "); got != c.want {
					t.Errorf("attempts are %s, want %s", got, c.want)
				}
			}
		})
	}
}

// Failed preemptions do not lengthen the first pause of an owner that is drained then.
func TestRetriesOfAnOwnerThatBecomesUnfit(t *testing.T) {
	var r Retries
	d := Decision{Transfer: true, To: "a", NextCheck: time.Minute}
	nobody := func([]string) Decision { return Decision{} }
	for now := time.Second; now <= 3*time.Second; now += time.Second {
		r.next(now, d, servesAll, true, nobody)
		r.Fail(now, now, d.To)
	}
	if d, due := r.next(3*time.Second, d, servesNothing, false, nobody); due || d.NextCheck != firstPause {
		t.Errorf("due %v, in %v", due, d.NextCheck)
	}
}
