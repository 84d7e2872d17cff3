package main

import (
	"strings"
	"testing"
)

func TestKnownFindingsHideNoOther(t *testing.T) {
	const (
		sequence = "own cable: n2 dies for good; n1 receives nothing\n"
		noisy    = sequence + "\ttoo much ARP, 1s after \"n1 receives nothing\": n1 sends 16 frames in a second\n"
		verdict  = "--- FAIL: TestRange (9.00s)\nFAIL\n"
	)
	for out, known := range map[string]bool{
		noisy + verdict: true,
		strings.Replace(noisy, "16", "19", 1) + verdict:                                              false,
		noisy + sequence + "\ttwo owners, 1s after \"n1 receives nothing\": 192.0.2.100\n" + verdict: false,
		noisy + "panic: nil map\n": false,
		verdict:                    false,
		"seed 137: FAILED at fault 9: P7: just after \"stall\" under register, n1 said that the cluster survives a loss\n": true,
		"seed 137: FAILED at fault 9: P7: just after \"stall\" under lan, n1 said that the cluster survives a loss\n":      false,
	} {
		if got := knownIn([]byte(out)); (got != nil) != known {
			t.Errorf("%q has the known findings %q", out, got)
		}
	}
}
