package main

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

const (
	pairSection = "pair"
	// holdPairFault outlasts the 2 s in which a survivor depends on its gateway.
	holdPairFault = 5 * time.Second
	standbyDies   = "standby-power"
)

var (
	pairHeartbeats    = []time.Duration{30 * time.Millisecond, 100 * time.Millisecond, defaultHeartbeat}
	fastestKeepalived = keepalivedAt(10 * time.Millisecond)
)

// pairsOf returns a pair with each kind of gateway. Its nodes are equal, so no trial waits for a move back.
func pairsOf(p trial.Raftvip) []trial.Raftvip {
	p.Tiebreak, p.Ranked = "lan", false
	if p.Heartbeat == defaultHeartbeat {
		p.Heartbeat = 0 // all tables then quote one series for the default pair
	}
	other := p
	other.NoForwarding = true
	return []trial.Raftvip{p, other}
}

// pairSteps cut the power of either node of a pair, at each timeout and with each kind of gateway.
// The series that stand beside keepalived in the manual have all trials.
func (b *bench) pairSteps() (out []step, _ error) {
	faults, err := trial.Find("power", standbyDies)
	if err != nil {
		return nil, err
	}
	owner, standby := faults[:1], faults[1:]
	standby[0].Steady = false // a gap is a figure here, and no failed trial
	n := cmp.Or(b.pairN, b.n)
	if len(b.adverts) > 0 {
		out = append(out, b.gapSeries(pairSection, fastestKeepalived, fastestKeepalived.Detection(), owner, b.n))
	}
	for _, h := range pairHeartbeats {
		for _, p := range pairsOf(b.raftvip(h)) {
			owners := n
			if beside := h == pairHeartbeats[0] || h == defaultHeartbeat; beside && !p.NoForwarding {
				owners = b.n
			}
			out = append(out, b.gapSeries(pairSection, p, h, owner, owners), b.gapSeries(pairSection, p, h, standby, n))
		}
	}
	return out, nil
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
