package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/lab/overlay"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/transport/beat"
)

// An axis is one thing that grows, from three nodes with one address.
type axis struct {
	name  string
	sizes []int
	apply func(size int, p *trial.Raftvip, s *trial.Setup)
}

var axes = []axis{
	{"groups", []int{4, 16, 64}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.V4, s.Instances, s.Separate = n, true, true }},
	// At the default timeout three nodes with 250 groups do not settle on two processors.
	{"groups, timeout 2 s", []int{16, 64, 250}, func(n int, p *trial.Raftvip, s *trial.Setup) {
		s.V4, s.Instances, s.Separate, p.Heartbeat = n, true, true, 2*time.Second
	}},
	{"instances in one group", []int{4, 64, 250}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.V4, s.Instances = n, true }},
	{"IPv4 addresses", []int{10, 100, 1000}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.V4 = n }},
	{"IPv6 addresses", []int{10, 100, 1000}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.V6 = n }},
	{"nodes", []int{3, 5, 7}, func(n int, p *trial.Raftvip, _ *trial.Setup) { p.Voters = n }},
	{"ms between nodes", []int{1, 5, 20}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.Delay = time.Duration(n) * time.Millisecond }},
	{"nodes, 20 ms apart", []int{3, 5, 7}, func(n int, p *trial.Raftvip, s *trial.Setup) { p.Voters, s.Delay = n, 20*time.Millisecond }},
	{"check scripts", []int{1, 8, 64}, func(n int, _ *trial.Raftvip, s *trial.Setup) { s.Check, s.MoreChecks = true, n-1 }},
}

// A point is what was measured at one size of an axis.
type point struct {
	Axis string `json:"axis"`
	Size int    `json:"size"`
	// Owner is what the idle owner costs, without the scripts that it starts.
	Owner cost `json:"owner"`
	// Gap is until the last address answers elsewhere after the owner has lost power.
	Gap      timing   `json:"gap"`
	Problems []string `json:"problems,omitempty"`
}

// scaleSteps are those of the section scale: one for each point.
func (b *bench) scaleSteps() (out []step) {
	for _, a := range axes {
		for _, size := range a.sizes {
			p, s := b.raftvip(0), trial.Setup{V4: 1, Interval: 2 * time.Millisecond}
			a.apply(size, &p, &s)
			per := b.trialTakes(p, max(p.Heartbeat, defaultHeartbeat)) + announcing
			out = append(out, step{
				section: "scale", name: fmt.Sprint(size, " ", a.name), takes: 3*opening + calm + b.idleFor + per*time.Duration(b.n),
				run: func(ctx context.Context) error { return b.measure(ctx, point{Axis: a.name, Size: size}, p, s, per) },
			})
		}
	}
	return out
}

func (b *bench) measure(ctx context.Context, at point, p trial.Raftvip, s trial.Setup, per time.Duration) (err error) {
	groups := 1
	if s.Separate {
		groups = s.V4
	}
	if groups > state.MaxGroups {
		if p.Binary, err = b.withoutLimit(ctx, groups); err != nil {
			return err
		}
	}
	costs, err := b.cost(ctx, p, s, groups)
	if err != nil {
		return err
	}
	var gaps []sample
	err = b.losses(ctx, p, s, b.n, per, func(t takeover, err error, stall time.Duration) {
		if err != nil {
			at.Problems = append(at.Problems, err.Error())
		} else {
			gaps = append(gaps, sample{t.last, stall})
		}
	})
	at.Owner, at.Gap = costs[slices.IndexFunc(costs, func(c cost) bool { return c.Owner })], timingOf(gaps, b.threshold)
	b.rep.Scale = append(b.rep.Scale, at)
	return err
}

// withoutLimit builds a raftvip that takes more groups than the released one, to show what its
// limit spares users.
func (b *bench) withoutLimit(ctx context.Context, groups int) (string, error) {
	raise := func(file, name string, from, to int) overlay.Patch {
		return overlay.Patch{File: file, Old: fmt.Sprint(name, " = ", from), New: fmt.Sprint(name, " = ", to)}
	}
	setting, err := overlay.Write(b.dir,
		raise("cluster/state/groups.go", "MaxGroups", state.MaxGroups, groups),
		raise("internal/config/sync.go", "maxGroups", state.MaxGroups, groups),
		raise("internal/transport/beat/codec.go", "MaxGroups", beat.MaxGroups, 2*groups))
	if err != nil {
		return "", err
	}
	path := filepath.Join(b.dir, "raftvip-many")
	return path, compile(ctx, path, setting)
}

// exponent is k of the curve y = c·size^k through the last two points, where fixed costs matter
// least: 0 is flat, 1 linear. It is "-" where a figure is missing.
func exponent(curve []point, y func(point) float64) string {
	if len(curve) < 2 {
		return "-"
	}
	a, b := curve[len(curve)-2], curve[len(curve)-1]
	if y(a) <= 0 || y(b) <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", math.Log(y(b)/y(a))/math.Log(float64(b.Size)/float64(a.Size)))
}

// writeScale writes a table for each axis.
func (r *report) writeScale(w io.Writer) {
	if len(r.Scale) > 0 {
		fmt.Fprint(w, "## Scale\n\nThe idle owner, and the time until the last address answers elsewhere after its power loss (median / worst, ms). ",
			"The exponent is k of size^k between the last two sizes: 0 is flat, 1 linear. raftvip refuses more than ", state.MaxGroups, " groups; those are measured with that limit raised.\n\n")
	}
	cpu := func(p point) float64 { return p.Owner.CPU }
	mib := func(p point) float64 { return float64(p.Owner.RSS) / (1 << 20) }
	sent := func(p point) float64 { return p.Owner.Sent }
	gap := func(p point) float64 { return float64(p.Gap.All.Median) }
	for _, a := range axes {
		curve := slices.DeleteFunc(slices.Clone(r.Scale), func(p point) bool { return p.Axis != a.name })
		if len(curve) == 0 {
			continue
		}
		t := table(a.name, "processor, %", "MiB", "packets sent/s", "gap", "n", "failed")
		for _, p := range curve {
			t.add(fmt.Sprint(p.Size), fmt.Sprintf("%.2f", cpu(p)), fmt.Sprintf("%.0f", mib(p)), fmt.Sprintf("%.0f", sent(p)), pair(p.Gap.All), fmt.Sprint(p.Gap.All.N), fmt.Sprint(len(p.Problems)))
		}
		t.add("exponent", exponent(curve, cpu), exponent(curve, mib), exponent(curve, sent), exponent(curve, gap), "", "")
		t.write(w)
	}
}
