package status

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestFollowerWithoutAnAnswerNeverGuessesTheOwner: what a node says that does not lead and gets no answer is true, or
// it is that it does not know.
func TestFollowerWithoutAnAnswerNeverGuessesTheOwner(t *testing.T) {
	const lease = 270 * time.Millisecond
	for _, tt := range []struct {
		name  string
		in    localKnowledge
		owner string
		known bool
		why   string
	}{
		{"joining", localKnowledge{phase: "looking for the cluster", founded: true}, "", false, "not in the cluster yet: looking for"},
		{"never founded", localKnowledge{}, "", true, "has not been bootstrapped yet"},
		{"an election", localKnowledge{founded: true, searched: 120 * time.Millisecond}, "", false, "have not agreed on an owner for 120ms"},
		{"cut off: the others may go on", localKnowledge{founded: true, quorum: "no quorum: 1 of 3 voters answer; missing: lb2 and lb3"}, "", false, "missing: lb2 and lb3; this node serves nothing"},
		{"no quorum, and the others are none either", localKnowledge{founded: true, quorum: "no quorum: 1 of 2 voters answer; missing: lb2", noneCan: true}, "", true, "missing: lb2"},
		{"the leader does not answer, and has owned and is heard", localKnowledge{founded: true, leader: "lb2", owned: true, heard: 50 * time.Millisecond, asked: errors.New("no answer")}, "lb2", true, ""},
		{"the leader does not answer, and is not heard", localKnowledge{founded: true, leader: "lb2", owned: true, heard: 300 * time.Millisecond, asked: errors.New("no answer")}, "", false, "chosen lb2, which has not confirmed that it owns the addresses: no answer"},
		{"the leader does not answer, and is new", localKnowledge{founded: true, leader: "lb2", heard: 50 * time.Millisecond, asked: errors.New("no answer")}, "", false, "chosen lb2, which has not confirmed"},
		{"the status page does not ask", localKnowledge{founded: true, leader: "lb2", asked: errNotAsked}, "", false, "chosen lb2, which has not reported"},
	} {
		tt.in.lease = lease
		got := localView(tt.in)
		if got.Owner != tt.owner || got.known != tt.known || !strings.Contains(got.Why, tt.why) {
			t.Errorf("%s: got %+v, want %q %v %q", tt.name, got, tt.owner, tt.known, tt.why)
		}
	}
}
