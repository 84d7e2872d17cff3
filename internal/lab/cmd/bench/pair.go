package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	pairSection = "pair"
	// holdPairFault outlasts the 2 s in which a survivor depends on its gateway.
	holdPairFault = 5 * time.Second
	standbyDies   = "standby-power"
)

var (
	pairHeartbeats    = []time.Duration{30 * time.Millisecond, 100 * time.Millisecond, defaultHeartbeat}
	fastestKeepalived = trial.Keepalived{Version: 3, Advert: 10 * time.Millisecond}
)

// pairsOf returns a pair with each kind of gateway. Its nodes are equal, so no trial waits for a move back.
func pairsOf(p trial.Raftvip) []trial.Raftvip {
	p.Tiebreak, p.Ranked = "lan", false
	other := p
	other.NoForwarding = true
	return []trial.Raftvip{p, other}
}

// pairSteps cut the power of either node of a pair, at each timeout and with each kind of gateway.
// A trial mostly waits, so several labs run at once. The shortest timeout has fewer, because it tolerates the least delay.
func (b *bench) pairSteps() (out []step, _ error) {
	faults, err := trial.Find("power", standbyDies)
	if err != nil {
		return nil, err
	}
	owner, standby := faults[:1], faults[1:]
	standby[0].Steady = false // a gap is a figure here, and no failed trial
	n := cmp.Or(b.pairN, b.n)
	add := func(series []step) {
		for some := range slices.Chunk(series, b.labs) {
			out = append(out, together(some))
		}
	}
	for _, h := range pairHeartbeats {
		var owners, standbys []step
		for _, p := range pairsOf(b.raftvip(h)) {
			owners = append(owners, b.gapSeries(pairSection, p, h, owner, n))
			standbys = append(standbys, b.gapSeries(pairSection, p, h, standby, n))
		}
		if h > pairHeartbeats[0] {
			add(append(owners, standbys...))
			continue
		}
		if len(b.adverts) > 0 {
			owners = append(owners, b.gapSeries(pairSection, fastestKeepalived, fastestKeepalived.Detection(), owner, n))
		}
		add(owners)
		add(standbys)
	}
	return out, nil
}

// together runs series of equal length at once. They start in turn, so that their faults rarely coincide.
func together(all []step) step {
	s := all[0]
	for _, other := range all[1:] {
		s.name += "; " + other.name
	}
	s.run = func(ctx context.Context) error {
		var labs sync.WaitGroup
		errs := make([]error, len(all))
		for i, one := range all {
			labs.Go(func() {
				if wait.Sleep(ctx, holdPairFault*time.Duration(i)/time.Duration(len(all))) == nil {
					errs[i] = one.run(ctx)
				}
			})
		}
		labs.Wait()
		return errors.Join(errs...)
	}
	return s
}

// shortestRow is the README's row for the shortest timeout of each product.
func (r *report) shortestRow() []string {
	three := trial.Raftvip{Heartbeat: pairHeartbeats[0]}
	row := []string{"power loss at a timeout of 30 ms, or adverts of 10 ms"}
	for _, p := range []trial.Product{pairsOf(three)[0], three, fastestKeepalived} {
		row = append(row, r.gapCell(p.Name(), "power").short())
	}
	return row
}

func (r *report) publishPairs(w io.Writer) {
	t := table("The pair at H", "Power loss of", "a gateway that forwards", "a gateway that does not")
	for _, h := range pairHeartbeats {
		pairs := pairsOf(trial.Raftvip{Heartbeat: h})
		for _, row := range [][2]string{{"the owner", "power"}, {"the standby", standbyDies}} {
			t.add(fmt.Sprint(h.Milliseconds(), " ms"), row[0], r.gapCell(pairs[0].Name(), row[1]).withN(), r.gapCell(pairs[1].Name(), row[1]).withN())
		}
	}
	t.write(w)
	fmt.Fprintf(w, "With its shortest adverts of 10 ms, keepalived's gap after a power loss is %s.\n\n", r.gapCell(fastestKeepalived.Name(), "power").withN())
}
