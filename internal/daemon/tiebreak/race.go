package tiebreak

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

// Both nodes race for raceCells cells, racesAtOnce at a time. That finds bad stores, but proves no
// store good.
const raceCells, racesAtOnce = 50, 5

// The values that the two sides of a race write.
const raceCaller, racePeer = "caller", "peer"

// A raceRequest asks the peer to create one cell of the register that it has just tested.
type raceRequest struct {
	Marker string `json:"marker"`
	Cell   int    `json:"cell"`
}

func (r raceRequest) cell() string { return fmt.Sprintf("races/%s/%d", r.Marker, r.Cell) }

type raceResult struct {
	Won bool `json:"won"`
}

// race refuses a store unless each cell has one winner, and keeps that winner's value.
func race(ctx context.Context, store pair.Register, marker string, peer func(context.Context, raceRequest) (raceResult, error)) error {
	races, ctx := errgroup.WithContext(ctx)
	races.SetLimit(racesAtOnce)
	for i := range raceCells {
		races.Go(func() error {
			in := raceRequest{marker, i}
			var here, there raceResult
			var sides errgroup.Group
			sides.Go(func() (err error) { there, err = peer(ctx, in); return err })
			sides.Go(func() (err error) { here.Won, err = pair.Contend(ctx, store, in.cell(), raceCaller); return err })
			if err := sides.Wait(); err != nil {
				return err
			}
			// Two writes may leave a cell that cannot be read, and that error would hide its cause.
			if here.Won && there.Won {
				return fmt.Errorf("the store let both nodes create cell %s, so both could own the addresses", in.cell())
			}
			value, _, err := store.Read(ctx, in.cell())
			switch {
			case err != nil:
				return err
			case here.Won && value == raceCaller, there.Won && value == racePeer:
				return nil
			}
			return fmt.Errorf("cell %s does not hold what its winner wrote", in.cell())
		})
	}
	return races.Wait()
}

// start runs a register's client until ctx ends or stop is called.
func start(ctx context.Context, store pair.Register, log *slog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := store.Run(ctx); err != nil {
			log.Debug("the register's client has ended", "error", err) // its calls fail too
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// A trial is the register that the other node is testing with this one.
type trial struct {
	mu     sync.Mutex
	store  pair.Register
	marker string
	stop   func() // nil if no register was opened
	closed bool
}

// open replaces the register. It is closed when the other node has given up at the latest.
func (t *trial) open(store pair.Register, marker string, log *slog.Logger) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stop != nil {
		t.stop()
	}
	if t.closed {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), changeWithin)
	stop := start(ctx, store, log)
	t.store, t.marker, t.stop = store, marker, func() { cancel(); stop() }
}

func (t *trial) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed = true; t.stop != nil {
		t.stop()
	}
}

// race is the peer's side of one race.
func (t *trial) race(ctx context.Context, in raceRequest) (raceResult, error) {
	t.mu.Lock()
	store, marker := t.store, t.marker
	t.mu.Unlock()
	if store == nil || in.Marker != marker || in.Cell < 0 || in.Cell >= raceCells {
		return raceResult{}, state.Refuse(state.CodeNotReady, "try again", "the other node is not testing this register")
	}
	won, err := pair.Contend(ctx, store, in.cell(), racePeer)
	if err != nil {
		return raceResult{}, fmt.Errorf("on the other node: %w", err)
	}
	return raceResult{won}, nil
}
