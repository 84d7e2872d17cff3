package lan

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file has the questions of a test to the gateway.

func silentError(g Gateway) error {
	return fmt.Errorf("the gateway %s does not answer on %s", g.Addr, g.Link)
}

// unanswered explains why reaches got no answer.
func (t *test) unanswered(g Gateway) error { return cmp.Or(t.unsent, silentError(g)) }

// reaches asks the gateway until it answers, and fills in its hardware address. Where a carrier is
// enough, it asks nothing. Only the first question goes to a known hardware address, which may have changed.
func (t *test) reaches(ctx context.Context, g *Gateway, tries int, within time.Duration) bool {
	t.wire.gatewayAnswer(*g)
	for to := g.mac; tries > 0 && g.Addr.IsValid() && t.await(ctx) == nil; tries, to = tries-1, nil {
		t.unsent = t.wire.askGateway(*g, to)
		if t.hears(ctx, g, within) {
			return true
		}
	}
	return !g.Addr.IsValid()
}

// hears waits, and reports whether the gateway has answered meanwhile.
func (t *test) hears(ctx context.Context, g *Gateway, within time.Duration) bool {
	if wait.Sleep(ctx, within) != nil {
		return false
	}
	mac := t.wire.gatewayAnswer(*g)
	if mac != nil {
		g.mac = mac
	}
	return mac != nil
}

// measure waits for the test's share of the budget, and then runs questions without a further wait and without
// a poll beside them. Either would hide a rate limit or a late answer.
func (t *test) measure(ctx context.Context, questions func(*test) bool) bool {
	for t.spent() >= t.limit {
		if missesPeer, _ := t.urgency(); missesPeer || wait.Sleep(ctx, testPause) != nil {
			break // the first question ends the test
		}
	}
	t.asking.Lock()
	defer t.asking.Unlock()
	return questions(t.withShare(pollShare))
}

// keepsUp reports whether a gateway that has just answered does so twice in a row, in time for a lease.
func (t *test) keepsUp(ctx context.Context, g *Gateway) bool {
	within := min(testEvery, t.cfg.Node.LastKnownState().Heartbeat.Current/3)
	for try, answered := 0, true; try < gatewayTries && ctx.Err() == nil; try++ {
		before := answered
		answered = t.measure(ctx, func(t *test) bool { return t.reaches(ctx, g, 1, within) })
		if before && answered {
			return true
		}
		t.hears(ctx, g, testEvery-within) // a late answer must not count for the next question
	}
	return false
}

// isPrompt reports whether the gateway answers two questions in quick succession. Each may be repeated once.
func (t *test) isPrompt(ctx context.Context, g *Gateway) bool {
	within := min(answerWithin, t.cfg.Node.LastKnownState().Heartbeat.Current/3) / 2
	return t.measure(ctx, func(t *test) bool {
		answered := t.reaches(ctx, g, 2, within)
		return answered && t.reaches(ctx, g, 2, within)
	})
}

// testGateway fails if the gateway is silent. slow means that it cannot sustain a lease. before is the
// status at the start of the test.
func (t *test) testGateway(ctx context.Context, g *Gateway, before pair.Status) (slow bool, err error) {
	prompt := !g.Addr.IsValid() || t.isPrompt(ctx, g)
	if !prompt && !t.reaches(ctx, g, gatewayTries, testEvery) {
		return false, t.unanswered(*g)
	}
	t.useGateway(*g)
	t.cfg.Keeper.ReportGateway(false)
	if !prompt {
		slow = !t.keepsUp(ctx, g)
		prompt = !slow && t.isPrompt(ctx, g) // it may have returned only now
	}
	if failedMeanwhile := !prompt && !t.reaches(ctx, g, gatewayTries, testEvery); failedMeanwhile {
		return false, t.unanswered(*g)
	}
	// Answers that an outage has cost say nothing of the gateway's speed. Another test follows the outage's end.
	inOutage := before.Own.Preflight.Silent || before.Peer.Preflight.Silent
	t.learn(func(k *knowledge) { k.prompt = prompt || k.prompt && inOutage })
	return slow, nil
}
