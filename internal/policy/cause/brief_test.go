package cause

import "testing"

func TestBriefIsTheClauseWithTheCause(t *testing.T) {
	const best = "; the best eligible node is lb2 with priority 100"
	for reason, want := range map[string]string{
		"":                                      "",
		"lb1 is drained" + best:                 "lb1 is drained",
		"service haproxy is down on lb1" + best: "service haproxy is down on lb1",
		"service haproxy is down on lb1" + best + "; haproxy crashed":                      "haproxy crashed on lb1",
		"service a, b is down on lb1" + best + "; a crashed, b was stopped":                "service a, b is down on lb1",
		"check http://localhost/ fails on lb1" + best + "; the check failed (status 503)":  "check http://localhost/ fails on lb1",
		"owns again: no owner (lb1 is drained; no other node is eligible); the hooks took": "owns again: no owner (lb1 is drained; no other node is eligible)",
	} {
		if got := Brief(reason); got != want {
			t.Errorf("Brief(%q) = %q, want %q", reason, got, want)
		}
	}
}
