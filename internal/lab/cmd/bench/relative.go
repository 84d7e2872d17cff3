package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// The targets that are a factor of another figure of the same run.
const (
	movesByOlder                           = 0.5
	manyGroupsByOne                        = 1.25
	ownerByKeepalived, standbyByKeepalived = 4, 3 // both by keepalived's owner
)

// byFactor judges the median of t by base. Failed trials have no time, and miss the target.
func byFactor(what string, t timing, failed int, factor float64, whose string, base time.Duration) verdict {
	limit := time.Duration(factor * float64(base))
	v := verdict{
		What: what, N: t.All.N, Got: trial.Millis(t.All.Median) + " ms", Status: yes(failed == 0 && t.All.N > 0 && t.All.Median <= limit),
		Target: fmt.Sprintf("median <= %s ms (%g times %s)", trial.Millis(limit), factor, whose),
	}
	if t.All.N == 0 {
		v.Got = "nothing"
	}
	if failed > 0 {
		v.Got += fmt.Sprintf("; %d trials failed", failed)
	}
	return v
}

// judgeMoves compares the moves around a restart with those of the older build.
func (r *report) judgeMoves() (vs []verdict) {
	for _, g := range r.Gaps {
		i := slices.IndexFunc(r.Gaps, func(o gap) bool { return o.Older && o.Fault == g.Fault && o.Gap.All.N > 0 })
		if g.Ours && i >= 0 && (g.Fault == "term" || g.Fault == moveBack.Name) {
			what := fmt.Sprintf("%s, %s: gap beside the older build", g.Product, g.Title)
			vs = append(vs, byFactor(what, g.Gap, len(g.Problems), movesByOlder, r.Gaps[i].Product, r.Gaps[i].Gap.All.Median))
		}
	}
	return vs
}

// judgeGroups compares the failover of many groups with that of one.
func (r *report) judgeGroups() (vs []verdict) {
	one := slices.IndexFunc(r.Owners, func(o owners) bool { return o.Ours && o.Groups == 1 && o.Last.All.N > 0 })
	for _, o := range r.Owners {
		if o.Ours && o.Groups > 1 && one >= 0 {
			what := fmt.Sprintf("%d groups, power loss: last address", o.Groups)
			vs = append(vs, byFactor(what, o.Last, len(o.Problems), manyGroupsByOne, "one group", r.Owners[one].Last.All.Median))
		}
	}
	return vs
}

// judgeProcessor compares an idle node with keepalived's owner.
func (r *report) judgeProcessor(what string, c cost) (verdict, bool) {
	i := slices.IndexFunc(r.Costs, func(k cost) bool { return k.Product == sameDetection.Name() && k.Addresses == 1 && k.Owner })
	if i < 0 {
		return verdict{}, false
	}
	factor := float64(standbyByKeepalived)
	if c.Owner {
		factor = ownerByKeepalived
	}
	limit := factor * r.Costs[i].CPU
	return verdict{what, fmt.Sprintf("<= %.2f %% (%g times keepalived's owner)", limit, factor), fmt.Sprintf("%.2f %%", c.CPU), 1, yes(c.CPU <= limit)}, true
}
