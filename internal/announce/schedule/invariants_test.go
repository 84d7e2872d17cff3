package schedule

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
)

// checkInvariants checks one step against the comments of State and its parts.
func checkInvariants(t *testing.T, before State, in Input, s State, out Output) {
	t.Helper()
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\ninput  %T%+[2]v\nbefore %+v\nafter  %+v\noutput %+v", invariant, in, before, s, out)
		}
	}
	sent := func(matches func(Request) bool) int {
		return len(slices.DeleteFunc(slices.Clone(out.Send), func(r Request) bool { return !matches(r) }))
	}
	_, isTick := in.(Tick)
	reply, _ := in.(Reply)
	configure, _ := in.(Configure)

	inRound := sent(Request.InRound)
	check(inRound == 0 || isTick && inRound == 1, "only a Tick sends a request of a round, and at most one")
	ignored := before
	ignored.poll.open, ignored.preflight.open = s.poll.open, s.preflight.open
	check(!out.Stale || reflect.DeepEqual(ignored, s), "a stale reply changes only poll.open and preflight.open")
	stopsListening, released := before.mayListen && !s.mayListen, reply.To.Verb == message.Release && !out.Stale
	check(!stopsListening || released, "only the reply to a release clears mayListen")

	r := s.round
	check(r.next == "" || r.open == "", "no request is planned while one is open")
	asksOrVerifies := !s.Idle() && !s.Releasing()
	check(asksOrVerifies == s.owns(), "exactly an owner asks or verifies")
	hasOwnersFacts := r.seen.here || r.seen.unassigned || r.failed != failures{}
	check(!hasOwnersFacts || s.owns(), "only an owner has a delivery or failures")
	sameRound := r.number == before.round.number && r.epoch == before.round.epoch
	check(sameRound || r.number > before.round.number, "a new epoch has a higher round number")

	wasClaimed := before.split.apart && before.split.claimed
	asks := sent(func(r Request) bool { return r.Verb == message.Ensure }) > 0
	mustNotAsk := wasClaimed && !before.poll.vacant
	check(!asks || !mustNotAsk, "a node that has used its claim asks only during a vacancy")
	regainsClaim, replaced := wasClaimed && s.split.apart && !s.split.claimed, before.round.revision != before.revision
	check(!regainsClaim || replaced, "only a replacement allows a second claim")
	check(s.split.unseenUntil == 0 || s.split.unseenUntil > s.split.staleUntil, "unseenUntil is 0 or after staleUntil")

	polls := sent(func(r Request) bool { return r.Purpose == ForPoll }) > 0
	stillPolls := before.poll.open && reply.To.Purpose != ForPoll
	check(!polls || !stillPolls, "at most one poll is in flight")
	check(s.poll.open == (polls || stillPolls), "poll.open is set while a poll is in flight")
	provenGone := s.poll.reached && s.poll.repeated() && !s.poll.here
	check(!s.poll.vacant || provenGone, "a vacancy rests on repeated reads")

	check(!s.preflight.unfit || s.preflight.failed > 0, "an unfit node has failed a check")
	ticksPreflight := isTick && sent(func(r Request) bool { return r.Purpose == ForPreflight }) > 0
	check(!ticksPreflight || !before.preflight.open, "a Tick sends no second preflight check")

	check(s.holder.confirmed.Seq >= before.holder.confirmed.Seq || configure.Replaced, "the holder's Seq does not decrease")
}

// A walk gives a node random inputs within the caller's rules. Its driver answers late, in any order.
type walk struct {
	*node
	random   *rand.Rand
	inFlight []Request
}

func (w *walk) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *walk) apply(in Input) { w.inFlight = append(w.inFlight, w.step(in).Send...) }

func (w *walk) answerAny() {
	i := w.random.IntN(len(w.inFlight))
	to := w.inFlight[i]
	w.inFlight = slices.Delete(w.inFlight, i, i+1)
	if w.oneIn(4) {
		w.assignedTo = []string{"lb1", "lb2", "other", ""}[w.random.IntN(4)]
	}
	a := message.Answer{OK: true, Self: []string{"lb1"}}
	switch {
	case w.oneIn(4):
		classes := []message.Class{message.Retryable, message.Throttled, message.Conflict, message.Auth, message.Config, message.Expired}
		a = message.Answer{Error: &message.Error{Class: classes[w.random.IntN(len(classes))], Text: "failed", Deleted: w.oneIn(10)}}
	case to.Verb == message.Ensure:
		a.Changed, a.Pending, w.assignedTo = w.assignedTo != "lb1", w.oneIn(5), "lb1"
	case w.assignedTo == "lb1":
		a.Here = true
	default:
		a.Holder = w.assignedTo
	}
	w.apply(Reply{To: to, Answer: a})
}

func (w *walk) advance() {
	w.now += time.Duration(w.random.IntN(3000)) * time.Millisecond
	switch w.random.IntN(40) {
	case 0, 1:
		w.lease.Epoch, w.lease.Until = w.round.number+1, w.now+time.Duration(w.random.IntN(120))*time.Second
	case 2:
		w.lease.Until = 0
	case 3:
		w.lease.Apart = !w.lease.Apart
	case 4:
		w.apply(Configure{Settings: w.config, Replaced: w.oneIn(2), BesideChanged: w.oneIn(2)})
	case 5:
		w.apply(DriverExit{})
	case 6:
		w.apply(CheckNow{})
	case 7:
		w.facts.Useless = w.oneIn(3)
	case 8:
		w.facts.Peers["lb2"][0].Confirmed = api.Confirmed{Node: "lb2", Seq: w.holder.confirmed.Seq + 1}
	}
	if w.lease.Until <= w.now {
		w.lease.Epoch, w.lease.Until = 0, 0
	}
	owns := w.lease.Epoch != 0
	w.facts.Owned, w.facts.Removed = owns || w.oneIn(2), !owns && w.oneIn(10)
	w.apply(w.lease)
	w.apply(w.facts)
	for len(w.inFlight) > 0 && !w.oneIn(3) {
		w.answerAny()
	}
}

func TestRandomInputsKeepTheInvariants(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := walk{node: newStandby(t), random: rand.New(rand.NewPCG(seed, 0))}
			if w.config.RemovesFirst = w.oneIn(2); w.oneIn(4) {
				w.config.Listens, w.config.ByAPI, w.config.ByProvider = true, false, false
			}
			w.apply(Configure{Settings: w.config})
			for range 500 {
				w.advance()
			}
		})
	}
}
