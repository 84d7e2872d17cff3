package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// connectionResults say what became of TCP connections through HAProxy.
type connectionResults struct {
	Upgrades []*upgrade `json:"upgrades"`
	Waits    []*waiting `json:"waiting_clients"`
	// Plain and Draining are the gaps of a transfer without and with drain_connections.
	Plain    trial.Summary `json:"gap"`
	Draining trial.Summary `json:"gap_draining"`
}

// An upgrade sums up trials in which both balancers were restarted in turn under load.
type upgrade struct {
	Product   string `json:"product"`
	Ours      bool   `json:"ours"`
	Trials    int    `json:"trials"`
	Requests  int    `json:"requests"`
	Errors    int    `json:"errors"`
	Downloads int    `json:"downloads_complete"`
}

// waiting sums up trials in which the address moved while clients waited for an answer.
type waiting struct {
	Product string `json:"product"`
	Ours    bool   `json:"ours"`
	Crash   bool   `json:"power_loss"`
	Clients int    `json:"clients"`
	// Hung counts the clients of all trials that got no reset within hangLimit.
	Hung int `json:"hung"`
	// Gaps has each trial's time without an answer. Last has the time from the command or the power
	// loss to the last reset, if there was one.
	Gaps []time.Duration `json:"gaps_ns"`
	Last []time.Duration `json:"last_reset_ns"`
}

const hangLimit = 5 * time.Second

func (b *bench) connectionSteps() []step {
	pairWith := func(line string) trial.Raftvip {
		p := b.raftvip(0)
		p.Tiebreak, p.Variant, p.Instance = "lan", line, "    "+line+"\n"
		return p
	}
	plain, draining, results := pairWith(""), pairWith("drain_connections 30s"), &b.rep.Connections
	var steps []step
	add := func(p trial.Product, name string, try func(context.Context, *balancers) error) {
		n := max(1, b.n/4)
		if !ours(p) {
			n = 1 // the outcome does not vary
		}
		steps = append(steps, slices.Repeat([]step{{
			section: "connections", name: p.Name() + ": " + name, theirs: !ours(p), takes: 2 * opening,
			run: func(ctx context.Context) error {
				return b.withBalancers(ctx, p, func(lb *balancers) error { return try(ctx, lb) })
			},
		}}, n)...)
	}
	lineups := [][3]trial.Product{{draining, plain, pairWith("tickle_connections")}}
	if len(b.adverts) > 0 {
		lineups = append(lineups, [3]trial.Product{sameDetection, sameDetection, sameDetection})
	}
	for _, p := range lineups {
		u := &upgrade{Product: p[0].Name(), Ours: ours(p[0])}
		moved := &waiting{Product: p[1].Name(), Ours: u.Ours, Clients: 100}
		crashed := &waiting{Product: p[2].Name(), Ours: u.Ours, Clients: 10000, Crash: true}
		results.Upgrades, results.Waits = append(results.Upgrades, u), append(results.Waits, moved, crashed)
		add(p[0], "upgrade", u.try)
		add(p[1], moved.event(), moved.try)
		add(p[2], crashed.event(), crashed.try)
	}
	return append(steps, b.transferGap(plain, &results.Plain), b.transferGap(draining, &results.Draining))
}

func (b *bench) transferGap(p trial.Product, into *trial.Summary) step {
	return step{
		section: "connections", name: p.Name() + ": gap", takes: opening + time.Duration(b.n)*b.trialTakes(p, 0),
		run: func(ctx context.Context) error {
			faults, err := trial.Find("transfer")
			if err != nil {
				return err
			}
			rs, err := trial.Series{Product: p, Faults: faults, Trials: b.n, Hold: holdFault, Report: func(r trial.Result) { b.rep.addOverlap(p, r) }}.Run(ctx)
			*into = trial.Of(rs, func(r trial.Result) time.Duration { return r.Gap })
			return err
		},
	}
}

func (u *upgrade) try(ctx context.Context, lb *balancers) error {
	url := fmt.Sprintf("http://%v/", netip.AddrPortFrom(lb.VIPs[0], webPort))
	wrk, err := lb.Lab.Client(0).Start(netlab.Cmd{Name: "wrk", Args: []string{"wrk", "-t1", "-c1000", "-d10m", url}})
	if err != nil {
		return err
	}
	var whole bool
	var downloadErr error
	var downloading sync.WaitGroup
	downloading.Go(func() { whole, downloadErr = lb.download(ctx) })
	for _, h := range lb.Lab.Nodes() {
		err = errors.Join(err, wait.Sleep(ctx, time.Second), lb.maintain(ctx, h))
	}
	err = errors.Join(err, wait.Sleep(ctx, time.Second), wrk.Signal(syscall.SIGINT))
	_, exitErr := wrk.Wait(10 * time.Second)
	downloading.Wait()
	requests, failed, parseErr := parseWrk(wrk.Output())
	if err := errors.Join(err, downloadErr, exitErr, parseErr); err != nil {
		return err
	}
	u.Trials, u.Requests, u.Errors = u.Trials+1, u.Requests+requests, u.Errors+failed
	if whole {
		u.Downloads++
	}
	return nil
}

func (w *waiting) event() string {
	if w.Crash {
		return "power loss"
	}
	return "planned move"
}

func (w *waiting) try(ctx context.Context, lb *balancers) error {
	conns, err := lb.dial(silentPort, w.Clients)
	const listed = 2 * time.Second // until the standby knows them all
	resets := make([]time.Duration, len(conns))
	var clients sync.WaitGroup
	for i, c := range conns {
		err = errors.Join(err, c.SetDeadline(time.Now().Add(listed+hangLimit)))
		clients.Go(func() {
			defer c.Close()
			if _, err := c.Read(make([]byte, 1)); errors.Is(err, syscall.ECONNRESET) {
				resets[i] = boottime.Now()
			}
		})
	}
	err = errors.Join(err, wait.Sleep(ctx, listed))
	began, owner := boottime.Now(), lb.Lab.Node(0)
	switch {
	case err != nil:
	case w.Crash:
		err = errors.Join(lb.Lab.LinkDown(owner), lb.System.Kill(owner))
	default:
		_, err = lb.System.Move(ctx, owner)
	}
	if clients.Wait(); err != nil {
		return err
	}
	resets = slices.DeleteFunc(resets, func(at time.Duration) bool { return at < began })
	w.Hung, w.Gaps = w.Hung+w.Clients-len(resets), append(w.Gaps, lb.Client.GapSince(began))
	if len(resets) > 0 {
		w.Last = append(w.Last, slices.Max(resets)-began)
	}
	return nil
}

func (c connectionResults) write(out io.Writer) {
	if len(c.Upgrades) == 0 {
		return
	}
	fmt.Fprint(out, "## Connections\n\n")
	c.writeTables(out)
}

func (c connectionResults) writeTables(out io.Writer) {
	t := table("upgrade of both balancers", "trials", "requests", "errors", "complete downloads")
	for _, u := range c.Upgrades {
		t.add(u.Product, fmt.Sprint(u.Trials), fmt.Sprint(u.Requests), fmt.Sprint(u.Errors), fmt.Sprint(u.Downloads))
	}
	t.write(out)
	t = table("waiting clients", "event", "trials", "clients", "gap", "last reset", "hung")
	for _, w := range c.Waits {
		t.add(w.Product, w.event(), fmt.Sprint(len(w.Gaps)), fmt.Sprint(w.Clients), pair(trial.Summarize(w.Gaps)), pair(trial.Summarize(w.Last)), fmt.Sprint(w.Hung))
	}
	t.write(out)
	fmt.Fprintf(out, "The gap of a transfer was %s without draining, and %s with it (n %d).\n\n", pair(c.Plain), pair(c.Draining), c.Draining.N)
}
