package pair

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// registerTimeout limits one attempt to use the register.
	registerTimeout = 5 * time.Second
	// A failed claim is retried after claimRetryMin at first, and after claimRetryMax at the latest.
	claimRetryMin, claimRetryMax = 20 * time.Millisecond, 500 * time.Millisecond
	// PreflightEvery is how often a healthy tie-breaker is tested, and PreflightRetry a faulty one.
	PreflightEvery, PreflightRetry = time.Minute, 5 * time.Second
	// scratchEvery is how often a preflight creates a new cell. Cells are never deleted.
	scratchEvery = time.Hour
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
	if o.round > c.outcome.round || o.round == c.outcome.round && !c.outcome.won && !c.outcome.lost {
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
	var markedUntil, pause time.Duration
	for ctx.Err() == nil {
		d, known := c.read()
		open := known.round != d.round || !known.won && !known.lost
		attempt, cancel := context.WithTimeout(ctx, registerTimeout)
		var err error
		switch {
		case open && d.prepare && c.now() >= markedUntil:
			if err = ReadMarker(attempt, c.register, c.pair.Tiebreak.Marker); err == nil {
				markedUntil = c.now() + d.markerFresh
			}
		case open && d.claim:
			markedUntil, err = 0, c.claim(attempt, d.round)
		default:
			pause = 0
			select {
			case <-c.wake:
			case <-ctx.Done():
			}
		}
		cancel()
		if err != nil && ctx.Err() == nil {
			c.report(PreflightOf(0, err))
			wait.Notify(c.recheck)
			pause = min(max(2*pause, claimRetryMin), claimRetryMax)
			if wait.Sleep(ctx, pause) != nil {
				return
			}
		}
	}
}

func (c *claimant) claim(ctx context.Context, round uint64) error {
	began := c.now()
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
	var reads errgroup.Group
	reads.Go(func() error { return ReadMarker(ctx, c.register, c.pair.Tiebreak.Marker) })
	reads.Go(func() error {
		value, _, err := c.register.Read(ctx, cell)
		if err == nil && value != c.value {
			return fmt.Errorf("cell %s does not hold what this node has just written", cell)
		}
		return err
	})
	err = reads.Wait()
	return err == nil, err
}

// keepTesting runs the preflights. One that was asked for, or that follows a failure, creates a new cell.
func (c *claimant) keepTesting(ctx context.Context) {
	var writeAt time.Duration
	for {
		write := c.now() >= writeAt
		took, err := c.preflight(ctx, write)
		if ctx.Err() != nil {
			return
		}
		c.report(PreflightOf(took, err))
		pause := PreflightEvery
		if err != nil {
			pause, writeAt = PreflightRetry, 0
		} else if write {
			writeAt = c.now() + scratchEvery
		}
		select {
		case <-time.After(pause):
		case <-c.recheck:
			writeAt = 0
		case <-ctx.Done():
			return
		}
	}
}

// preflight tests the register, and finds a create that took effect late. It returns the duration
// of the requests after the first, which may have had to open the connection.
func (c *claimant) preflight(ctx context.Context, write bool) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	if err := ReadMarker(ctx, c.register, c.pair.Tiebreak.Marker); err != nil {
		return 0, err
	}
	d, _ := c.read()
	began := c.now()
	holder, found, err := c.register.Read(ctx, c.cell(d.round))
	if err != nil {
		return 0, err
	}
	if found {
		c.learn(outcome{verdict: verdict{round: d.round, won: holder == c.value, lost: holder != c.value}})
	}
	if write {
		_, err = c.contend(ctx, c.pair.Cells+"/scratch-"+rand.Text())
	} else {
		// A file is written before it gets its name, so this fails on a full disk, and leaves nothing behind.
		_, err = c.register.Create(ctx, markerCell(c.pair.Tiebreak.Marker), c.pair.Tiebreak.Marker)
	}
	return c.now() - began, err
}
