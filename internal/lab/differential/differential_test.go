package differential

import (
	"slices"
	"strings"
	"testing"
)

func parse(t *testing.T, text string) Sequence {
	t.Helper()
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestFormerFindings has sequences in which a pair was worse than VRRP. Each runs on a new pair.
func TestFormerFindings(t *testing.T) {
	for name, text := range map[string]string{
		"bursts of announcements do not add up":       "one LAN: n1 is killed; n1 is restarted",
		"a standby knows that its link has returned":  "one LAN: n2 loses its carrier and address; n2 regains its carrier and address; after 100ms n1 is killed",
		"a lost question does not slow the gateway":   "no forwarding: n2 loses its carrier and address; n1 loses power",
		"an owner without clients hands over in time": "own cable: n2 sends nothing",
		"the patrol leaves frames for a takeover":     "own cable: the tie-breaker is tested; n2 loses power",
		"it gets the address back":                    "own cable: n2 receives nothing",
		"proxy ARP does not hide such an owner":       "two LANs: the gateway does proxy ARP; the port of n1 is blocked",
		"status knows of a standby without clients":   "own cable: the port of n1 is blocked; n2 loses power",
		"status knows of a standby without one LAN":   "two LANs: n1 loses its carrier; n2 loses power",
	} {
		t.Run(name, func(t *testing.T) {
			if finding, _ := Play(t, parse(t, text)); finding != nil {
				t.Errorf("%s\n%v", text, finding)
			}
		})
	}
}

// TestSampleOfSequences is a small part of "make sim-vrrp". Raft's timers are not seeded here, so it
// has no events that follow within a takeover.
func TestSampleOfSequences(t *testing.T) {
	const every = 211
	var sample []Sequence
	for i, s := range Short() {
		if i%every == 0 && !slices.ContainsFunc(s.steps, func(s step) bool { return s.patched }) {
			sample = append(sample, s)
		}
	}
	for _, f := range PlayAll(t, sample) {
		t.Error(f.Shrink(t))
	}
}

func TestSequencesAreReadAsTheyArePrinted(t *testing.T) {
	for number := range perLayout * len(layouts) {
		s := Longer(number, true)
		s.steps[0].after = 0
		if again := parse(t, s.String()); !slices.Equal(again.steps, s.steps) {
			t.Fatalf("%v is read as %v", s, again)
		}
	}
	for _, text := range []string{"two moons: n1 boots", "one LAN: n1 boots", "one LAN: n1 is killed; n1 is stopped", "one LAN: after tea n1 is killed"} {
		if s, err := Parse(text); err == nil {
			t.Errorf("%q is read as %v", text, s)
		}
	}
}

func TestShrinkKeepsOnlyWhatFails(t *testing.T) {
	long := parse(t, "one LAN: the gateway fails; after 5ms n1 is killed; after 20ms the gateway returns; after 9ms n2 is stopped; after 1s n1 is restarted")
	got := long.shrink(func(s Sequence) bool {
		return strings.Contains(s.String(), "n1 is killed") && strings.Contains(s.String(), "after 9ms n2 is stopped")
	})
	if want := "one LAN: n1 is killed; after 9ms n2 is stopped"; got.String() != want {
		t.Errorf("%v, want %s", got, want)
	}
}
