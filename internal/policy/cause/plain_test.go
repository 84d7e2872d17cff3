package cause

import "testing"

func TestPlainReasonHasNoTermOfRaft(t *testing.T) {
	for stored, want := range map[string]string{
		"stand-in: lb1 stopped responding, so lb2 took over":                "lb1 stopped responding, so lb2 took over",
		"quorum is back after 3s: lb2 had been unreachable":                 "enough nodes answer again after 3s: lb2 had been unreachable",
		"quorum lost for 3s: lb2 and lb3 did not answer":                    "too few nodes for 3s: lb2 and lb3 did not answer",
		"quorum lost for good: recovered on lb1":                            "too many nodes were lost for good: recovered on lb1",
		"lb1 did not answer for 9s; its peer stood in for about 8s":         "lb1 did not answer for 9s; its peer served alone for about 8s",
		"handed over by w, which led without owning: w is a witness":        "handed over by w, which had not served: w is a witness",
		"requested with raftvip transfer: stand-in: quorum lost for a test": "requested with raftvip transfer: stand-in: quorum lost for a test",
	} {
		if got := Plain(stored); got != want {
			t.Errorf("Plain(%q) = %q, want %q", stored, got, want)
		}
	}
}
