package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// An impairment is one window in which all nodes are healthy and the network between them is bad.
type impairment struct {
	Product string        `json:"product"`
	Ours    bool          `json:"ours"`
	Fault   string        `json:"fault"`
	Title   string        `json:"title"`
	For     time.Duration `json:"over_ns"`
	// Silent, Moves and Transitions are those of trial.Result.
	Silent      time.Duration `json:"silent_ns"`
	Moves       int           `json:"moves"`
	Transitions int           `json:"transitions"`
	Overlap     time.Duration `json:"overlap_ns"`
	Stall       time.Duration `json:"machine_stall_worst_ns"`
	Problem     string        `json:"problem,omitempty"`
}

// fullLink has no figure for silence: the client waits in the owner's queue, whatever the product.
const fullLink = "full-link"

// deathUnderLoss is a fault, and the prefix of its variant at 50 %.
const deathUnderLoss = "loss-power"

// networkSteps are the steps of the sections loss and link.
func (b *bench) networkSteps() (out []step, err error) {
	faults, err := trial.Find(fullLink, deathUnderLoss, deathUnderLoss+"-50", "loss-20", "loss-30", "loss-50")
	if err != nil {
		return nil, err
	}
	link, death, losses := faults[0], faults[1:3], faults[3:]
	if b.lossFor == 0 {
		losses = nil
	}
	if b.has("loss") {
		for _, c := range b.contenders() {
			for _, f := range losses {
				out = append(out, b.impairmentStep("loss", c.product, f, b.lossFor))
			}
			if !ours(c.product) {
				death = death[:1] // at 50 % the others do not keep one owner even before the fault
			}
			out = append(out, b.gapSeries("loss", c.product, c.detection, death, c.trials))
		}
	}
	if b.has("link") {
		for _, c := range b.contenders() {
			out = append(out, b.impairmentStep("link", c.product, link, b.linkFor))
		}
	}
	return out, nil
}

// impairmentStep has a lab of its own: after two owners, the client may go on asking the wrong one.
func (b *bench) impairmentStep(section string, p trial.Product, f trial.Fault, hold time.Duration) step {
	return step{
		section: section, theirs: !ours(p), name: p.Name() + ": " + f.Title, takes: opening + hold,
		run: func(ctx context.Context) error {
			rs, err := trial.Series{
				Product: p, Setup: trial.Setup{Interval: 5 * time.Millisecond}, Faults: []trial.Fault{f}, Trials: 1, Hold: hold,
				Report: func(r trial.Result) {
					b.plan.note("%-24s %-9s %d moves, %d transitions %s", r.Product, r.Fault, r.Moves, r.Transitions, r.Problem)
				},
			}.Run(ctx)
			for _, r := range rs {
				b.rep.addOverlap(p, r)
				b.rep.Network = append(b.rep.Network, impairment{
					Product: r.Product, Ours: ours(p), Fault: f.Name, Title: f.Title, For: hold, Silent: r.Silent,
					Moves: r.Moves, Transitions: r.Transitions, Overlap: r.Overlap, Stall: r.FaultStall, Problem: r.Problem,
				})
			}
			return err
		},
	}
}

func (r *report) writeNetwork(w io.Writer) {
	if len(r.Network) == 0 {
		return
	}
	fmt.Fprint(w, "## Healthy nodes on a bad network\n\n")
	t := table("what", "product", "seconds", "silent", "moves", "transitions", "two answered", "longest stall", "problem")
	for _, i := range r.Network {
		silent := trial.Millis(i.Silent)
		if i.Fault == fullLink {
			silent = "-"
		}
		problem, _, _ := strings.Cut(i.Problem, "\n")
		t.add(i.Title, i.Product, fmt.Sprintf("%.0f", i.For.Seconds()), silent, fmt.Sprint(i.Moves), fmt.Sprint(i.Transitions),
			trial.Millis(i.Overlap), trial.Millis(i.Stall), problem)
	}
	t.write(w)
}
