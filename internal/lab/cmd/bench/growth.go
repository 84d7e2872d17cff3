package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// growthSizes end at the limits of a cluster.
var growthSizes = []growth{
	{Addresses: 500, Instances: 1}, {Addresses: 1000, Instances: 1}, {Addresses: state.MaxAddresses, Instances: 1},
	{Addresses: 256, Instances: 256}, {Addresses: state.MaxInstances, Instances: state.MaxInstances},
}

// A growth row is how long the operations take with a file of one size.
type growth struct {
	Addresses int `json:"addresses"`
	Instances int `json:"instances"`
	// Start, Reload and Status are of a single node. Start and Transfer end when the last address
	// answers.
	Start    timing `json:"start"`
	Reload   timing `json:"reload"`
	Status   timing `json:"status"`
	Transfer timing `json:"transfer"`
}

func (g growth) setup() trial.Setup {
	return trial.Setup{V4: g.Addresses, Instances: g.Instances > 1, Interval: 5 * time.Millisecond}
}

// growthSteps are those of the section growth: one for each size.
func (b *bench) growthSteps() (out []step) {
	for _, g := range growthSizes {
		out = append(out, step{
			section: "growth", name: fmt.Sprintf("%d addresses in %d instances", g.Addresses, g.Instances),
			takes: 2*opening + 3*time.Second*time.Duration(b.n),
			run: func(ctx context.Context) error {
				err := errors.Join(b.growAlone(ctx, &g), b.growTransfers(ctx, &g))
				b.rep.Growth = append(b.rep.Growth, g)
				return err
			},
		})
	}
	return out
}

// growAlone measures a single node.
func (b *bench) growAlone(ctx context.Context, g *growth) (err error) {
	p := b.raftvip(0)
	p.Voters = 1
	r, err := trial.Open(ctx, p, g.setup())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	h := r.Lab.Node(0)
	system, ok := r.System.(operated)
	if !ok {
		return fmt.Errorf("%s has no reload or status", p.Name())
	}
	call := func(do func() error) (timing, error) {
		return b.repeat(func() (sample, error) {
			from := boottime.Now()
			err := do()
			to := boottime.Now()
			return sample{to - from, r.Control.Within(from, to)}, err
		})
	}
	if g.Status, err = call(func() error { _, err := system.Election(ctx, h); return err }); err != nil {
		return err
	}
	if g.Reload, err = call(func() error { return system.Promote(ctx, h) }); err != nil {
		return err
	}
	g.Start, err = b.repeat(func() (sample, error) {
		// A restart would mostly measure the start-up hold, which does not depend on the file.
		if err := system.Refound(ctx, h); err != nil {
			return sample{}, err
		}
		return untilAllAnswer(ctx, r, "", func() error { return r.System.Start(h) })
	})
	return err
}

// operated is a system that reloads its file for Promote, and reads its status for Election.
type operated interface {
	Refound(context.Context, *netlab.Host) error
	Promote(context.Context, *netlab.Host) error
	Election(context.Context, *netlab.Host) (uint64, error)
}

// growTransfers measures planned moves among three nodes.
func (b *bench) growTransfers(ctx context.Context, g *growth) (err error) {
	r, err := trial.Open(ctx, b.raftvip(0), g.setup())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	g.Transfer, err = b.repeat(func() (sample, error) {
		owner, err := r.Settle(ctx)
		if err != nil {
			return sample{}, err
		}
		var back func(context.Context) error
		s, err := untilAllAnswer(ctx, r, owner.Name(), func() (err error) {
			back, err = r.System.Move(ctx, owner)
			return err
		})
		if err != nil {
			return s, err
		}
		return s, back(ctx)
	})
	return err
}

// repeat runs the trials of one measurement, and stops at the first error.
func (b *bench) repeat(try func() (sample, error)) (timing, error) {
	var samples []sample
	for range b.n {
		s, err := try()
		if err != nil {
			return timingOf(samples, b.threshold), err
		}
		samples = append(samples, s)
	}
	return timingOf(samples, b.threshold), nil
}

// untilAllAnswer measures the time from an action until each probed address answers from a node
// other than old.
func untilAllAnswer(ctx context.Context, r *trial.Rig, old string, act func() error) (s sample, err error) {
	from := boottime.Now()
	if err := act(); err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = netlab.WaitFor(ctx, "all addresses to answer", func() error {
		seen := make(map[netip.Addr]bool)
		for _, a := range r.Prober.Since(from) {
			if a.Holder != old {
				seen[a.VIP] = true
			}
			if len(seen) == len(r.VIPs) {
				s = sample{a.At - from, r.Control.Within(from, a.At)}
				return nil
			}
		}
		return fmt.Errorf("%d of %d answer", len(seen), len(r.VIPs))
	})
	return s, err
}

func (r *report) writeGrowth(w io.Writer) {
	if len(r.Growth) == 0 {
		return
	}
	fmt.Fprint(w, "## Large files\n\nStart and transfer count from the command until the last address answers.\n\n")
	t := table("addresses", "instances", "n", "start", "reload", "status", "transfer")
	for _, g := range r.Growth {
		t.add(fmt.Sprint(g.Addresses), fmt.Sprint(g.Instances), fmt.Sprint(g.Start.All.N), pair(g.Start.All), pair(g.Reload.All), pair(g.Status.All), pair(g.Transfer.All))
	}
	t.write(w)
}
