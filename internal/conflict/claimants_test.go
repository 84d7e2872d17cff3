package conflict

import (
	"net/netip"
	"testing"
	"time"
)

func TestClaimantIsProbedUntilItIsSilent(t *testing.T) {
	var b record
	addr := netip.MustParseAddr("192.0.2.10")
	stranger := claimant{addr, "x"}
	b.note(time.Minute, 0, time.Now(), claimant{addr, "m"}, "eth0", "lb2")
	if s, _ := b.nextProbe(); s != nil {
		t.Fatalf("nextProbe = %+v, want no probe of a member", s)
	}
	b.note(time.Minute, 0, time.Now(), stranger, "eth0", "")
	if b.noteAnswer(time.Minute+time.Second, time.Now(), stranger) {
		t.Error("noteAnswer takes a claim before any probe for an answer")
	}
	last := time.Minute
	for i, answers := range []bool{false, false, true, false, false, false} {
		s, due := b.nextProbe()
		if s == nil || due != last+probeEvery {
			t.Fatalf("probe %d: nextProbe = %+v at %v, want the stranger at %v", i, s, due, last+probeEvery)
		}
		s.noteProbe(due)
		if answers && !b.noteAnswer(due, time.Now(), stranger) {
			t.Errorf("probe %d: noteAnswer refuses the answer", i)
		}
		if answers && b.noteAnswer(due+time.Second, time.Now(), stranger) {
			t.Errorf("probe %d: noteAnswer takes a further claim for an answer, so it gets no defence", i)
		}
		last = due
	}
	if s, _ := b.nextProbe(); s != nil {
		t.Errorf("after three unanswered probes, nextProbe = %+v, want none", s)
	}
	if s := b.seen[stranger]; s.last != time.Minute+3*probeEvery || s.count != 1 {
		t.Errorf("the last claim is at %v, and %d are counted; want the time of the answer, and 1", s.last, s.count)
	}
}
