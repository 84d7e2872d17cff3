package pair

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// A failed claim is retried after claimRetryMin at first, and after claimRetryMax at the latest.
	claimRetryMin, claimRetryMax = 20 * time.Millisecond, 500 * time.Millisecond
	// A node that has not read the round's cell for 1/lookShare of a promise reads it before its create.
	lookShare = 6
)

// A demand is what the Keeper needs from the register.
type demand struct {
	round uint64
	// prepare asks to read the marker, and claim to create the round's cell.
	prepare, claim bool
	// markerFresh is how long a marker that was read permits a create.
	markerFresh time.Duration
}

// A claimant uses the register of one pair, so that the Keeper never waits for the store.
type claimant struct {
	register Register
	pair     state.Pair
	value    string // what this node writes into a cell
	now      func() time.Duration
	// report receives the result of each preflight and claim, and wakes the Keeper.
	report        func(Preflight)
	wake, recheck chan struct{}
	// overwrites is set while the preflights find that the store overwrites cells.
	overwrites atomic.Bool

	mu      sync.Mutex
	demand  demand
	outcome outcome
}

// An outcome is what is known of the newest round's cell.
type outcome struct {
	verdict
	doubt bool // a create has ended without a result
}

// want replaces the demand.
func (c *claimant) want(d demand) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d != c.demand {
		c.demand = d
		wait.Notify(c.wake)
	}
}

func (c *claimant) read() (demand, outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.demand, c.outcome
}

func (c *claimant) learn(o outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.round >= c.outcome.round && !c.outcome.decides(o.round) {
		c.outcome = o
	}
}

func (c *claimant) cell(round uint64) string { return fmt.Sprintf("%s/%d", c.pair.Cells, round) }

// run serves the demands and runs the preflights until ctx ends.
func (c *claimant) run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { c.keepClaiming(ctx) })
	tasks.Go(func() { c.keepTesting(ctx) })
	if err := c.register.Run(ctx); err != nil {
		c.report(PreflightOf(0, err))
	}
}

// keepClaiming reads the marker before each create. A node that can send but not receive would
// otherwise win the vote and never learn of it.
func (c *claimant) keepClaiming(ctx context.Context) {
	ctx = wait.Urgently(ctx)
	var markedUntil, lookedUntil, pause time.Duration
	for ctx.Err() == nil {
		d, known := c.read()
		open := !known.decides(d.round)
		var err error
		switch {
		case open && d.prepare && c.now() >= markedUntil:
			if err = c.prepare(ctx, d.round); err == nil {
				markedUntil, lookedUntil = c.now()+d.markerFresh, c.now()+d.markerFresh/lookShare
			}
		case open && d.claim:
			markedUntil, err = 0, c.claim(ctx, d.round, c.now() < lookedUntil)
		default:
			pause = 0
			select {
			case <-c.wake:
			case <-ctx.Done():
			}
		}
		if err != nil && ctx.Err() == nil {
			c.report(PreflightOf(0, err))
			wait.Notify(c.recheck)
			pause = backoff.Next(pause, claimRetryMin, claimRetryMax)
			if wait.Sleep(ctx, pause) != nil {
				return
			}
		}
	}
}

// prepare reads the marker and the round's cell at once.
func (c *claimant) prepare(ctx context.Context, round uint64) error {
	holder, err := c.readMarked(ctx, c.cell(round))
	if err == nil {
		c.found(round, holder)
	}
	return err
}

// found records the value of a round's cell, which is "" if the cell is absent.
func (c *claimant) found(round uint64, holder string) {
	if holder != "" {
		c.learn(outcome{verdict: verdict{round: round, won: holder == c.value, lost: holder != c.value}})
	}
}

// claim creates the round's cell only if it was just seen absent. A store that has begun to overwrite
// since the last preflight can then fail only two nodes that claim at the same moment.
func (c *claimant) claim(ctx context.Context, round uint64, seenAbsent bool) error {
	if c.overwrites.Load() {
		return errOverwrites
	}
	began := c.now()
	if !seenAbsent {
		switch holder, found, err := c.register.Read(ctx, c.cell(round)); {
		case err != nil:
			return err
		case found && holder != c.value:
			c.found(round, holder)
			return nil
		}
	}
	won, err := c.contend(ctx, c.cell(round))
	if err != nil {
		c.learn(outcome{verdict: verdict{round: round}, doubt: true})
		return err
	}
	c.learn(outcome{verdict: verdict{round: round, won: won, lost: !won}})
	c.report(PreflightOf(c.now()-began, nil))
	return nil
}

// contend believes a win only if the store has both the cell and the marker afterwards. A share may
// have been unmounted since the marker was read, and any create succeeds in an empty directory.
func (c *claimant) contend(ctx context.Context, cell string) (won bool, err error) {
	if won, err = Contend(ctx, c.register, cell, c.value); !won {
		return false, err
	}
	value, err := c.readMarked(ctx, cell)
	if err == nil && value != c.value {
		err = fmt.Errorf("cell %s does not hold what was just written", cell)
	}
	return err == nil, err
}

// readMarked reads a cell and the marker at once. The value of an absent cell is "".
func (c *claimant) readMarked(ctx context.Context, cell string) (value string, err error) {
	var reads errgroup.Group
	reads.Go(func() error { return ReadMarker(ctx, c.register, c.pair.Tiebreak.Marker) })
	reads.Go(func() (err error) { value, _, err = c.register.Read(ctx, cell); return err })
	err = reads.Wait()
	return value, err
}
