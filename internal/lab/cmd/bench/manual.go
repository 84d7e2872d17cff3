package main

import (
	"errors"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// The names of the products that the manual compares, as the report has them.
var (
	pairName   = trial.Raftvip{Tiebreak: "lan"}.Name()
	threeName  = trial.Raftvip{}.Name()
	theirsName = sameDetection.Name()
)

// manualSteps measure every figure of the manual. The README's figures come first, so that an
// interrupted run has them. Each of those has -n trials.
func (b *bench) manualSteps() (out []step, err error) {
	find := func(names ...string) []trial.Fault {
		faults, findErr := trial.Find(names...)
		err = errors.Join(err, findErr)
		return faults
	}
	series := func(p trial.Product, n int, faults ...string) {
		if ours(p) || len(b.adverts) > 0 {
			out = append(out, b.gapSeries("manual", p, defaultHeartbeat, find(faults...), max(1, n)))
		}
	}
	withTrials := func(n int) *bench {
		other := *b
		other.n = max(1, n)
		return &other
	}
	three, two := b.raftvip(0), b.raftvip(0)
	two.Tiebreak = "lan"

	all := []string{"power", "link", "kill", "freeze", "deaf", "term", "transfer"}
	series(two, b.n, all[1:]...) // pairSteps has its power loss
	series(three, b.n, all...)
	series(sameDetection, b.n, "power", "link", "kill", "term")
	series(sameDetection, b.n/10, "freeze", "deaf") // the outcome does not vary
	for _, p := range b.builds(0)[1:] {
		for _, tiebreak := range []string{"lan", ""} {
			p.Tiebreak = tiebreak
			out = append(out, b.gapSeries("manual", p, defaultHeartbeat, find("power", "kill", "term"), b.n))
		}
	}
	pairs, pairErr := b.pairSteps()
	out, err = append(out, pairs...), errors.Join(err, pairErr)
	out = append(out, b.reactionSteps()...)
	out = append(out, b.serviceSteps()...)
	out = append(out, b.restartSteps()...)
	out = append(out, withTrials(b.n/3).pacemakerSteps()...)
	out = append(out, b.cloudSteps()...)
	out = append(out, b.routedSteps()...)
	out = append(out, b.migrationSteps()...)
	out = append(out, b.daemonSteps()...)
	out = append(out, b.routineSteps()...)

	for _, tiebreak := range []string{"lan", ""} {
		for _, p := range b.builds(0) {
			p.Tiebreak = tiebreak
			out = append(out, b.costStep(p, 1))
		}
	}
	lossy := []trial.Product{two, three}
	if len(b.adverts) > 0 {
		out, lossy = append(out, b.costStep(sameDetection, 1)), append(lossy, sameDetection)
	}

	series(two, b.n/3, deathUnderLoss, deathUnderLoss+"-50")
	series(three, b.n/3, deathUnderLoss, deathUnderLoss+"-50")
	series(sameDetection, b.n/4, deathUnderLoss)
	for _, f := range find("loss-50") {
		for _, p := range lossy {
			out = append(out, b.impairmentStep("manual", p, f, b.lossFor))
		}
	}

	for _, p := range b.builds(0) {
		out = append(out, b.ownersStep(p, defaultHeartbeat, 64, b.n))
	}
	out = append(out, b.siteSteps()...)
	out = append(out, b.commandSteps()...)
	out = append(out, b.connectionSteps()...)
	out = append(out, b.tablesSteps()...)
	return append(out, b.interfaceSteps()...), err
}
