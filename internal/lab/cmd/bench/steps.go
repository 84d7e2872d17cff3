package main

import (
	"path/filepath"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// failures and moves are what is done to the owner. keepalived has no transfer and
// no drain.
var (
	failures   = []string{"kill", "power", "freeze", "partition"}
	moves      = []string{"term", "transfer", "drain", "check", "priority"}
	theirMoves = []string{"term", "check", "priority"}
)

// raftvip is the product with a heartbeat timeout, or the default if it is 0.
func (b *bench) raftvip(h time.Duration) trial.Raftvip {
	return trial.Raftvip{Binary: b.binary, PinDir: b.pins, Heartbeat: h, Ranked: true, Env: b.env}
}

// olderPrefix begins the name of the older build.
const olderPrefix = "older "

// builds returns raftvip(h), and the older build if there is one.
func (b *bench) builds(h time.Duration) []trial.Raftvip {
	out := []trial.Raftvip{b.raftvip(h)}
	if b.older != "" {
		p := b.raftvip(h)
		p.Binary, p.Older = b.older, olderPrefix+strings.TrimPrefix(filepath.Base(b.older), "raftvip-")
		out = append(out, p)
	}
	return out
}

// keepalivedAt returns keepalived with its best settings for an advert interval.
func keepalivedAt(advert time.Duration) trial.Keepalived {
	return trial.Keepalived{Version: 3, Advert: advert, Tuned: true}
}

// sameDetection is the keepalived that notices a failure about as soon as raftvip's default.
var sameDetection = keepalivedAt(100 * time.Millisecond)

// A contender is a product with its detection time and its number of trials.
type contender struct {
	product   trial.Product
	detection time.Duration
	trials    int
}

// contenders returns the products with about the default detection time. The older build gets half
// the trials, because it is only there for comparison.
func (b *bench) contenders() []contender {
	out := []contender{{b.raftvip(0), defaultHeartbeat, b.n}}
	for _, p := range b.builds(0)[1:] {
		out = append(out, contender{p, defaultHeartbeat, (b.n + 1) / 2})
	}
	if len(b.adverts) > 0 {
		out = append(out, contender{sameDetection, sameDetection.Detection(), b.trialsOf(sameDetection)})
	}
	return out
}

// opening is about how long it takes until a product runs and has settled.
const opening = 4 * time.Second

// trialTakes is about how long a trial takes: until the failure is noticed, until
// the product has been started again, and until it has been quiet for a while.
func (b *bench) trialTakes(p trial.Product, detection time.Duration) time.Duration {
	if ours(p) || older(p) {
		return detection + 1500*time.Millisecond
	}
	return detection*3/2 + min(detection, 2*time.Second) + 1200*time.Millisecond
}

// steps are those of all sections asked for.
func (b *bench) steps() ([]step, error) {
	if b.manual {
		return b.manualSteps()
	}
	var out []step
	add := func(s ...step) { out = append(out, s...) }
	var faults [3][]trial.Fault
	for i, names := range [][]string{failures, moves, theirMoves} {
		var err error
		if faults[i], err = trial.Find(names...); err != nil {
			return nil, err
		}
	}
	if b.headline {
		faults[1], faults[2] = faults[1][:1], faults[2][:1] // SIGTERM
	}
	sofar := 0
	if b.has("gaps") {
		for _, h := range b.heartbeats {
			for _, p := range b.builds(h) {
				add(b.gapSeries("gaps", p, h, faults[0], b.n))
			}
			sofar += b.n * len(faults[0])
		}
		for _, k := range b.adverts {
			add(b.gapSeries("gaps", k, k.Detection(), faults[0], b.trialsOf(k)))
		}
	}
	if b.has(pairSection) {
		pairs, err := b.pairSteps()
		if err != nil {
			return nil, err
		}
		add(pairs...)
	}
	if b.has("moves") {
		for _, p := range b.builds(0) {
			add(b.gapSeries("moves", p, defaultHeartbeat, faults[1], b.n))
		}
		for _, k := range b.adverts {
			add(b.gapSeries("moves", k, k.Detection(), faults[2], b.trialsOf(k)))
		}
	}
	if b.has("connections") {
		add(b.connectionSteps()...)
	}
	if b.has("service") {
		add(b.serviceSteps()...)
	}
	if b.has(restartSection) {
		add(b.restartSteps()...)
	}
	if b.has(reactionSection) {
		add(b.reactionSteps()...)
	}
	if b.has(pacemakerSection) {
		add(b.pacemakerSteps()...)
	}
	if b.has("cloud") {
		add(b.cloudSteps()...)
	}
	if b.has(routedSection) {
		add(b.routedSteps()...)
	}
	if b.has(migrationSection) {
		add(b.migrationSteps()...)
	}
	if b.has(daemonSection) {
		add(b.daemonSteps()...)
	}
	if b.has(routineSection) {
		add(b.routineSteps()...)
	}
	if b.has("elections") {
		add(b.moreElections(b.elections, sofar))
	}
	network, err := b.networkSteps()
	if err != nil {
		return nil, err
	}
	add(network...)
	if b.has("addresses") {
		add(b.addressSteps()...)
	}
	if b.has("load") {
		for _, ps := range b.windows() {
			add(b.windowStep("load", ps[0].Name(), ps, b.busyFor))
		}
	}
	if b.has("idle") {
		add(b.idleSteps()...)
	}
	if b.has(siteSection) {
		add(b.siteSteps()...)
	}
	if b.has(commandsSection) {
		add(b.commandSteps()...)
	}
	if b.has("groups") {
		add(b.groupSteps()...)
	}
	if b.has("scale") {
		add(b.scaleSteps()...)
	}
	if b.has("growth") {
		add(b.growthSteps()...)
	}
	if b.has("size") {
		add(b.sizeStep(b.n))
	}
	if b.has(tablesSection) {
		add(b.tablesSteps()...)
	}
	if b.has(interfacesSection) {
		add(b.interfaceSteps()...)
	}
	return out, nil
}

// addressSteps has one keepalived, with its default advert interval: with adverts
// every tenth of a second, a pair that has 1000 addresses to announce between them
// may never settle.
func (b *bench) addressSteps() []step {
	var out []step
	theirs := keepalivedAt(time.Second)
	for _, m := range []many{{1000, "IPv4", false}, {1000, "IPv6", false}, {250, "IPv4", true}} {
		out = append(out, b.manyAddresses(b.raftvip(0), defaultHeartbeat, m, b.n))
		if len(b.adverts) > 0 {
			out = append(out, b.manyAddresses(theirs, theirs.Detection(), m, b.trialsOf(theirs)))
		}
	}
	return out
}
