package cause

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestEveryCauseSurvivesItsText(t *testing.T) {
	for _, c := range All() {
		for _, name := range []string{"lb1", "drill-2", "election", "stand-in.example"} {
			values := slices.Repeat([]string{name}, len(placeholder.FindAllString(table[c].wording, -1)))
			for _, rest := range []string{"", ": lb2 is drained; service x is down on lb2"} {
				if text := c.Text(values...) + rest; c != Other && Of(text) != c {
					t.Errorf("%q has the cause %d, want %d", text, Of(text), c)
				}
			}
		}
	}
}

func TestReasonsOfEarlierReleasesKeepTheirMeaning(t *testing.T) {
	for text, want := range map[string]Cause{
		"stand-in: the peer was silent, and did not answer for the addresses": StandIn,
		"lb1 kept serving the addresses while the nodes were apart":           KeptServing,
		"service haproxy, http://127.0.0.1/ is down on lb1; the best":         ServiceDown,
		"quorum is back after 3s: lb2 had been unreachable; election":         QuorumBack,
		"election: lb2 was not heard for 300ms":                               Election,
		"outage: service haproxy is down on the owner lb1":                    Outage,
		"kernel upgrade, ticket 7":                                            Other,
	} {
		if got := Of(text); got != want {
			t.Errorf("%q has the cause %d, want %d", text, got, want)
		}
	}
}

func TestDelaysSurviveTheirText(t *testing.T) {
	reason := "drill; " + Hooks.Clause(69120*time.Millisecond) + "; the failure had lasted up to 300ms; the provider confirmed it after about 3."
	delays := Parse(reason).Delays
	if got := fmt.Sprint(delays[Failing], delays[Hooks], delays[Delivery]); got != "300ms 1m9.1s 0s" {
		t.Errorf("%q states %s", reason, got)
	}
}

func TestServicesSurviveTheirText(t *testing.T) {
	for reason, want := range map[string]string{
		"service haproxy is down on nginx; the best eligible node is b; haproxy crashed": "[haproxy] haproxy crashed",
		"service a, b is down on lb1, and check http://h/?x=1,2 fails on lb1":            "[a b http://h/?x=1,2] ",
		"check http://h/ fails on lb1; the check failed (status 503)":                    "[http://h/] ",
		"fault of lb1: script a failed, and service b is down on lb1":                    "[] ",
	} {
		if f := Parse(reason); fmt.Sprint(f.Services, " ", f.Fate) != want {
			t.Errorf("%q states %+v, want %s", reason, f, want)
		}
	}
}

func TestReasonSaysWhetherAServiceIsExplained(t *testing.T) {
	for reason, want := range map[string]bool{
		"service haproxy is down on lb1; the best eligible node is lb2":                  false,
		"service haproxy is down on lb1; the best eligible node is lb2; haproxy crashed": true,
		"service a, b is down on lb1; b was stopped":                                     true,
		"check http://h/ fails on lb1; the best eligible node is lb2":                    false,
		"check http://h/ fails on lb1; the check failed (status 503)":                    true,
		"fault of lb1; the check failed":                                                 false,
	} {
		if got := Parse(reason).Explained; got != want {
			t.Errorf("%q: explained is %v", reason, got)
		}
	}
}
