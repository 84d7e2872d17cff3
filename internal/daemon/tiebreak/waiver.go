package tiebreak

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/wait"
)

// A node that has lost its peer and its gateway cannot commit "lan gateway none". It acts on that
// setting by itself, and the pair adopts it when the peer is back.

var withoutGateway = state.Tiebreak{Mode: state.TiebreakLAN, Gateway: state.NoGateway}

const (
	waiverFile = "gateway-none"
	// savedWithin is how long an operator waits for the disk.
	savedWithin = 2 * time.Second
)

// A waiver is an operator's command to do without the gateway. It names a pair by its random Cells, and so ends with that pair.
type waiver struct {
	path  string
	cells atomic.Pointer[string]
	// unsaved wakes keepSaved, which publishes each result in saved.
	unsaved chan struct{}
	saved   atomic.Pointer[savedWaiver]
}

type savedWaiver struct {
	cells *string
	err   error
}

func (w *waiver) load(dir string) error {
	w.path, w.unsaved = filepath.Join(dir, waiverFile), make(chan struct{}, 1)
	content, err := os.ReadFile(w.path)
	w.cells.Store(new(string(content)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (w *waiver) covers(p state.Pair) bool { return p.Cells != "" && *w.cells.Load() == p.Cells }

// set replaces the waiver; the zero Pair ends it. It takes effect even if the disk fails or hangs, because a stand-in needs none.
func (w *waiver) set(p state.Pair) error {
	if before := w.cells.Swap(&p.Cells); *before == "" && p.Cells == "" {
		return nil
	}
	wait.Notify(w.unsaved)
	if err := w.awaitSaved(); err != nil {
		return fmt.Errorf("the setting holds only until the daemon restarts: %w", err)
	}
	return nil
}

func (w *waiver) awaitSaved() error {
	for began := time.Now(); time.Since(began) < savedWithin; time.Sleep(inForcePoll) {
		if last := w.saved.Load(); last != nil && last.cells == w.cells.Load() {
			return last.err
		}
	}
	return fmt.Errorf("the disk has not written %s within %v", w.path, savedWithin)
}

// keepSaved writes the newest waiver to the disk until ctx ends.
func (w *waiver) keepSaved(ctx context.Context) {
	for {
		select {
		case <-w.unsaved:
			cells := w.cells.Load()
			w.saved.Store(&savedWaiver{cells, atomicfile.WriteDurably(w.path, []byte(*cells), 0o600)})
		case <-ctx.Done():
			return
		}
	}
}

// wanted returns the setting that this node's file or its waiver asks for, or "".
func (s *Service) wanted() string {
	written := s.cfg.File().Raft.Tiebreak
	if written == "" && s.waiver.covers(s.keeper.Status().Pair) {
		return withoutGateway.String()
	}
	return written
}

// waived reports whether this node does without the gateway that its pair still has.
func (s *Service) waived() bool {
	inForce := s.keeper.Status().Pair.Tiebreak
	return inForce.Mode == state.TiebreakLAN && inForce != withoutGateway && s.wanted() == withoutGateway.String()
}

// setAlone waives the gateway while the peer is away, or takes that back. It returns false for any other change.
func (s *Service) setAlone(t state.Tiebreak) (done bool, err error) {
	status, was := s.keeper.Status(), s.wanted()
	var covered state.Pair
	switch {
	case !status.Guessing():
		return false, nil
	case t == status.Pair.Tiebreak && s.waived():
	case t == withoutGateway:
		covered, was = status.Pair, status.Pair.Tiebreak.String()
	default:
		return false, nil
	}
	if err := s.checkFile(t); err != nil {
		return true, err
	}
	defer wait.Notify(s.reloaded)
	s.cfg.Log.Info("the tie-breaker was changed", "from", was, "to", t.String())
	return true, s.waiver.set(covered)
}

// awaitStandIn describes the tie-breaker once a waiver has had the time to take effect.
func (s *Service) awaitStandIn(ctx context.Context) api.Tiebreak {
	waiting, cancel := context.WithTimeout(ctx, time.Second+2*s.node.LastKnownState().Heartbeat.Promise())
	defer cancel()
	for first := true; s.waived() && !s.survivorFacts().serving && wait.Sleep(waiting, inForcePoll) == nil; first = false {
		if first {
			api.Progress(ctx, "waiting until this node takes over")
		}
	}
	return s.Test(ctx)
}

// howToWaive returns what an operator must do on this node.
func (s *Service) howToWaive() string {
	if r := s.cfg.File().Raft; r.Tiebreak != "" {
		return fmt.Sprintf("write tiebreak %s at %s, and run raftvip reload", withoutGateway, r.TiebreakPos)
	}
	return "raftvip tiebreak set " + withoutGateway.String()
}
