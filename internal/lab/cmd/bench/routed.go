package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	routedSection = "routed"
	// routedDelay is how long the provider takes for a move. The client watches for routedWatch.
	routedDelay, routedWatch = time.Second, 6 * time.Second
)

// hostedFile is for both programs, with keepalived's default timing.
var hostedFile = byKeepalived{time.Second, `script "/usr/bin/pgrep -x haproxy"
    interval 1`}

// routedGaps are those of a power loss, in a pair whose hook asks a provider for the address.
type routedGaps struct {
	Raftvip    []time.Duration `json:"raftvip_ns,omitempty"`
	Keepalived []time.Duration `json:"keepalived_ns,omitempty"`
}

func (b *bench) routedSteps() (steps []step) {
	for range b.n {
		for _, daemon := range []string{"raftvip", "keepalived"} {
			gaps, theirs := &b.rep.Routed.Raftvip, daemon == "keepalived"
			if theirs {
				gaps = &b.rep.Routed.Keepalived
			}
			if theirs && len(b.adverts) == 0 {
				continue
			}
			steps = append(steps, step{
				section: routedSection, name: daemon + " with a provider's hook", theirs: theirs, takes: routedWatch + 10*time.Second,
				run: func(ctx context.Context) error {
					return b.behindProvider(ctx, daemon, routedDelay, func(s cloudSite) error { return s.losePowerWithHook(ctx, gaps) })
				},
			})
		}
	}
	return steps
}

func (s cloudSite) losePowerWithHook(ctx context.Context, gaps *[]time.Duration) error {
	start := func(ctx context.Context) error { return s.startKeepalived(ctx, hostedFile) }
	if s.daemon == "raftvip" {
		start = s.startRouted
	}
	if err := start(ctx); err != nil {
		return err
	}
	holder, err := s.settled(ctx)
	if err != nil {
		return err
	}
	got, err := requestDuring(s.Router, s.VIP, 5*time.Millisecond, func() error {
		return errors.Join(holder.LosePower(), wait.Sleep(ctx, routedWatch))
	})
	if err == nil && s.Holder() == holder.Host {
		return errors.New("the provider still delivers to the lost machine")
	}
	*gaps = append(*gaps, got.Gap)
	return err
}

// startRouted gives raftvip keepalived's file and hook.
func (s cloudSite) startRouted(ctx context.Context) (err error) {
	for i, m := range s.machines {
		file := "raft {\n tiebreak routed\n}\n" + hostedFile.file(s.machines, i, "notify_master "+takeHook)
		err = errors.Join(err, e2e.StartHAProxy(ctx, m), m.WriteFile(takeHook, s.Hook(m.Host), 0o755), m.WriteFile("/etc/raftvip/raftvip.conf", file, 0o640))
	}
	if err != nil {
		return err
	}
	if err := s.found(ctx, ""); err != nil {
		return err
	}
	return netlab.WaitFor(ctx, "the timeout of tiebreak routed", func() error {
		_, err := s.machines[0].Must(ctx, `sleep 0.5; raftvip status --verbose | grep '^timeout  *3s'`)
		return err
	})
}

func (g routedGaps) write(out io.Writer) {
	if len(g.Raftvip) > 0 {
		fmt.Fprint(out, "## Hosted servers\n\n")
		g.writeTable(out)
	}
}

func (g routedGaps) writeTable(out io.Writer) {
	if len(g.Raftvip) == 0 {
		return
	}
	theirs := "-"
	if len(g.Keepalived) > 0 {
		theirs = pair(trial.Summarize(g.Keepalived))
	}
	t := table("on the owner", "trials", "`tiebreak routed`", "keepalived")
	t.add("power loss", fmt.Sprint(len(g.Raftvip)), pair(trial.Summarize(g.Raftvip)), theirs)
	t.write(out)
}
