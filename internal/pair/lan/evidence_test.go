package lan

import (
	"testing"
	"time"
)

func TestAnswerCountsFromTheFirstQuickRepetition(t *testing.T) {
	r := reach{}.ask(start, usual)
	r = r.ask(r.due(usual, true), usual)
	r = r.answer(r.asked+ms, usual)
	if r.answered != start || r.since == 0 {
		t.Errorf("after a repetition: %+v", r)
	}
	r = r.ask(start+time.Second, usual).ask(start+2*time.Second, usual)
	r = r.answer(start+time.Minute, usual)
	if r.answered != start+2*time.Second {
		t.Errorf("after a lost question and a pause of the process: %+v", r)
	}
}

// Opening the sockets takes a few milliseconds, which is long under a short timeout.
func TestAnswerThatIsReadLateDoesNotDelayATakeover(t *testing.T) {
	short := timing{30 * ms, 10 * ms}
	if r := (reach{}).ask(start, short).answer(start+3*ms, short); r.since != 0 {
		t.Errorf("the node takes itself for cut off: %+v", r)
	}
}

func TestSlowGatewayIsAskedEarlier(t *testing.T) {
	for _, took := range []time.Duration{ms, 40 * ms, 100 * ms} {
		r := reach{}.ask(start, usual).answer(start+took, usual)
		if answer := r.due(usual, true) + took - start; answer >= timeout*9/10 {
			t.Errorf("a gateway that needs %v answers again after %v", took, answer)
		}
	}
}

func TestAnswerRenewsALeaseInTimeWhileTheTimeoutChanges(t *testing.T) {
	changing := timing{8 * timeout, usual.pace}
	// The loop may send the question a tick late, and reads the answer after another.
	if renewed := changing.askEvery() + 2*changing.tick(); !changing.recent(start+renewed, start) {
		t.Errorf("the next answer counts after %v", renewed)
	}
}

func TestWhenThePeerCountsAsGone(t *testing.T) {
	for name, tt := range map[string]struct {
		reach reach
		want  bool
	}{
		"the gateway has answered for long": {reach{answered: start + goneAfter}, true},
		"it failed soon after the peer":     {reach{answered: start + goneAfter/2}, false},
		"this node was cut off":             {reach{answered: start + goneAfter, steadySince: start + goneAfter/2}, false},
	} {
		if got := (deadTimer{}).step(start, tt.reach, usual).gone; got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
	gone, now := deadTimer{seen: start, gone: true}, start+time.Minute
	if !gone.step(start, reach{}, usual).gone || gone.step(now, reach{}, usual).gone {
		t.Error("the peer's return must end it, and a silent gateway must not")
	}
}

func TestOneLostAnswerOfARationedGatewayDoesNotRestartTheWaitForThePeer(t *testing.T) {
	short := timing{100 * ms, 33 * ms}
	for silence, restarts := range map[time.Duration]bool{400 * ms: false, time.Second: true} {
		r := reach{answered: start}.ask(start+short.askEvery(), short).ask(start+silence, short).answer(start+silence+ms, short)
		if (r.steadySince != 0) != restarts {
			t.Errorf("after %v: %+v", silence, r)
		}
	}
}

// A gateway that rations its answers would refuse each early question, and the lease would lapse again and again.
func TestGatewayThatRefusedQuestionsIsNotTakenForSlow(t *testing.T) {
	r := reach{}.ask(start, usual)
	for range retries + 1 {
		r = r.ask(r.due(usual, true), usual)
		if got := r.answer(r.asked+ms, usual); got.delay != 0 {
			t.Errorf("after %d questions: %+v", r.tries, got)
		}
	}
}

func TestBudgetCountsAnySecond(t *testing.T) {
	var b budget
	sent := 0
	for at := start; at <= start+time.Second; at += ms {
		if b.spend(at, maxARP) {
			sent++
		}
	}
	if sent != maxARP || !b.spend(start+time.Second+ms, maxARP) {
		t.Errorf("%d frames in a second", sent)
	}
}

func TestBudgetHoldsBackNoFrameOfALease(t *testing.T) {
	var b budget
	for i := range 3 * maxARP {
		if !b.spend(start, needed) {
			t.Fatalf("frame %d is held back", i+1)
		}
	}
	if b.spend(start, maxARP) {
		t.Error("those frames do not count")
	}
}

func TestDialogueCountsFromTheAcknowledgedAdvertisement(t *testing.T) {
	d := dialogue{seq: 1 << 50}
	sent := d.send(start, advert{})
	d.send(start+ms, advert{})
	for name, tt := range map[string]struct {
		advert
		accepted bool
		ackedAt  time.Duration
	}{
		"the next one":                       {advert{seq: 8, ack: sent.seq}, true, start},
		"a copy":                             {advert{seq: 7, ack: sent.seq}, false, 0},
		"an older one":                       {advert{seq: 6, ack: sent.seq}, false, 0},
		"one of a new process":               {advert{seq: 1 << 60}, true, 0},
		"one for an earlier process of ours": {advert{seq: 8, ack: 99}, true, 0},
	} {
		d := d
		d.hear(start, advert{seq: 7})
		if got := d.hear(start+time.Second, tt.advert); got != tt.accepted || d.ackedAt != tt.ackedAt {
			t.Errorf("%s: accepted %t, acknowledged at %v", name, got, d.ackedAt)
		}
	}
}

func TestWhichAcknowledgementIsEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		sentAt time.Duration
		peer   groupState
		want   time.Duration
	}{
		"one since the loss":            {start, ready, start},
		"one of a test before it":       {start - ms, unknown, 0},
		"one of a peer that takes over": {start, taking, 0},
	} {
		peer := advert{entries: map[uint32]entry{keyOf("g"): {state: tt.peer}}}
		l := loop{loss: &heartbeatLoss{began: start}, dialogue: dialogue{ackedAt: tt.sentAt, peer: peer}}
		if got := l.ackFor(watched{id: "g"}); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// Repeating each question would exceed the budget of ARP frames.
func TestGatewayThatBecomesSlowIsAskedOnceAgain(t *testing.T) {
	for _, took := range []time.Duration{35 * ms, 55 * ms, 75 * ms} {
		r, tries := reach{}.ask(start, usual).answer(start+ms, usual), 0
		for range 3 {
			first := r.due(usual, true)
			for r = r.ask(first, usual); r.due(usual, true) < first+took; {
				r = r.ask(r.due(usual, true), usual)
			}
			tries, r = r.tries, r.answer(first+took, usual)
			if tries > 1 {
				r = r.answer(r.asked+took, usual)
			}
		}
		if tries != 1 {
			t.Errorf("a gateway that needs %v is still asked %d times", took, tries)
		}
	}
}

func TestGatewayIsAskedAtOnceAfterAPauseOrALinksReturn(t *testing.T) {
	r, now := reach{}, start+idleAsk/2
	for range retries + 2 {
		r = r.ask(start, usual)
	}
	for name, tt := range map[string]struct{ paused, replugged, due, cutOff bool }{
		"nothing has happened": {cutOff: true},
		"a link has returned":  {replugged: true, due: true, cutOff: true},
		"the process resumes":  {paused: true, due: true},
	} {
		got := r.resume(tt.paused, tt.replugged)
		if due := got.due(usual, false) < now; due != tt.due || got.flags(now, usual).has(cutOff) != tt.cutOff {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
