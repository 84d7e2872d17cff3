package pair

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// PreflightEvery is how often a healthy tie-breaker is tested, and PreflightRetry a faulty one.
	PreflightEvery, PreflightRetry = time.Minute, 5 * time.Second
	// scratchEvery is how often a preflight creates a new cell.
	scratchEvery = time.Hour
)

var errOverwrites = errors.New("the store has overwritten an existing cell, so it could give the third vote to both nodes; " +
	"check its version and settings, or use another register")

// A scratch is the cell on which a node's preflights test the store.
type scratch struct {
	cell string
	// proven is set once the cell has passed a test. Until then it is reused, so that a failing store
	// does not fill up.
	proven  bool
	renewAt time.Duration
	// took is how long the cell took to claim. A test that stores nothing is quicker than a claim.
	took time.Duration
}

// keepTesting runs the preflights. One that was asked for creates a new cell.
func (c *claimant) keepTesting(ctx context.Context) {
	var s scratch
	for next := ctx; ; {
		err := c.preflight(next, &s)
		if ctx.Err() != nil {
			return
		}
		if err == nil || errors.Is(err, errOverwrites) {
			c.overwrites.Store(err != nil)
		}
		c.report(PreflightOf(s.took, err))
		pause := PreflightEvery
		if err != nil {
			pause = PreflightRetry
		}
		select {
		case <-time.After(pause):
			next = ctx
		case <-c.recheck:
			next, s.renewAt = wait.Urgently(ctx), 0
		case <-ctx.Done():
			return
		}
	}
}

// preflight tests the register, and finds a create that took effect late.
func (c *claimant) preflight(ctx context.Context, s *scratch) error {
	// The first request may have to open the connection, so it is not timed.
	if err := ReadMarker(ctx, c.register, c.pair.Tiebreak.Marker); err != nil {
		return err
	}
	d, _ := c.read()
	began := c.now()
	holder, _, err := c.register.Read(ctx, c.cell(d.round))
	if err != nil {
		return err
	}
	c.found(d.round, holder)
	rival := rand.Text()
	if s.proven && began < s.renewAt {
		switch value, _, err := c.register.Read(ctx, s.cell); {
		case err != nil:
			return err
		case value == c.value: // else the cell has expired, or was overwritten
			return c.refuses(ctx, s.cell, rival)
		}
	}
	if s.proven || s.cell == "" {
		*s = scratch{cell: "scratch/" + c.pair.Cells + "/" + rand.Text()}
	}
	if _, err := c.contend(ctx, s.cell); err != nil {
		return err
	}
	s.took = c.now() - began
	if err := c.refuses(ctx, s.cell, rival); err != nil {
		return err
	}
	switch value, _, err := c.register.Read(ctx, s.cell); {
	case err != nil:
		return err
	case value == rival:
		return errOverwrites
	}
	s.proven, s.renewAt = true, c.now()+scratchEvery
	return nil
}

// refuses checks that the store refuses to create an existing cell again. A file is written before
// it gets its name, so this also fails on a full disk.
func (c *claimant) refuses(ctx context.Context, cell, value string) error {
	created, err := c.register.Create(ctx, cell, value)
	if created {
		return errOverwrites
	}
	return err
}
