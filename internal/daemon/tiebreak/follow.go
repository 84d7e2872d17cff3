package tiebreak

import (
	"context"
	"errors"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// A setting that could not be applied is retried after retryMin at first, and after retryMax at the
// latest. Each attempt may write to a store.
const retryMin, retryMax = 250 * time.Millisecond, time.Minute

// These replace them after a failed test of an ssh register, because servers ban a client that keeps failing
// to log in. The driver has the same backoff, but each test starts a new driver.
const loginRetryMin, loginRetryMax = time.Minute, 5 * time.Minute

// Notify tells the Service that the configuration file was read again.
func (s *Service) Notify() {
	s.keeper.Reopen() // keys and credentials may have changed, even if the file has not
	wait.Notify(s.reloaded)
}

// follow applies the setting of this node's file, or chooses the default of a new pair.
func (s *Service) follow(ctx context.Context) {
	var pause time.Duration
	for {
		changed, paired := s.node.Changed(), s.keeper.Changed()
		var retry <-chan time.Time
		if s.followOnce(ctx, pause > retryMin) {
			pause = 0
		} else {
			pause = s.nextPause(pause)
			changed, paired, retry = nil, nil, time.After(pause)
		}
		select {
		case <-changed:
		case <-paired:
		case <-retry:
		case <-s.reloaded:
			pause = 0
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) nextPause(last time.Duration) time.Duration {
	if s.loginFailed {
		return backoff.Next(last, loginRetryMin, loginRetryMax)
	}
	return backoff.Next(last, retryMin, retryMax)
}

// followOnce returns false if it must be retried. persists means that it has failed twice already.
func (s *Service) followOnce(ctx context.Context, persists bool) bool {
	now, written := s.node.State(), s.wanted()
	differs := written != "" && written != now.Tiebreak.String()
	s.loginFailed = false
	if !differs {
		s.fileFault.Store(nil)
	}
	if written == "" && now.Tiebreak.Mode == state.TiebreakOwner {
		return s.retestLAN(ctx, now)
	}
	outgrown := written == "" && s.obstacle(now.Tiebreak.Mode) != nil
	if settled := !differs && !outgrown && now.Tiebreak.Mode != state.TiebreakAuto; settled || !now.Founded() {
		return true
	}
	if _, paired := s.peer(); !paired || s.node.LeaderAddress() == "" || s.waived() && s.keeper.Status().Away {
		return true
	}
	if differs {
		return s.applyFile(ctx, written, now.Tiebreak)
	}
	if outgrown { // the addresses are now delivered in another way, so the pair chooses again
		if _, err := s.change(ctx, state.Tiebreak{Mode: state.TiebreakAuto}, &now.Tiebreak); err != nil {
			s.cfg.Log.Debug("cannot choose the tie-breaker yet", "error", err)
		}
		return false
	}
	if !s.leads() || !s.keeper.Status().Complete || len(now.VirtualAddresses()) == 0 {
		return true
	}
	err := s.chooseDefault(ctx, now.Tiebreak)
	if err != nil {
		s.cfg.Log.Debug("cannot choose the tie-breaker yet", "error", err)
	}
	if persists && refusedWith(err, state.CodeBadRequest) {
		if s.keeper.Status().Own.Preflight.Fault == "" {
			s.cfg.Log.Warn("the LAN cannot be the tie-breaker, so this pair does not survive the loss of its owner", "error", err, "hint", "the test is repeated every minute")
		}
		s.keeper.Report(now.Pair.Series, pair.PreflightOf(0, err))
	}
	return err == nil
}

func (s *Service) applyFile(ctx context.Context, written string, from state.Tiebreak) bool {
	t, err := config.ParseTiebreak(written)
	if err == nil {
		_, err = s.change(ctx, t, &from)
	}
	if overruled := refusedWith(err, state.CodeAlreadyExists) && s.cfg.File().Raft.Tiebreak == ""; overruled {
		err = s.waiver.set(state.Pair{}) // the peer's file has another setting
	}
	at, _ := register.Parse(t.Register) // the zero value for another tie-breaker
	s.loginFailed = at.Kind == register.SSH && refusedWith(err, state.CodeBadRequest)
	// The peer may have applied the same line first.
	if err != nil && ctx.Err() == nil && !refusedWith(err, state.CodeMoved) {
		text := err.Error()
		if s.fileFault.Swap(&text) == nil {
			s.cfg.Log.Warn("the tie-breaker of the configuration file is not in force yet", "error", err)
		}
	}
	return false // the next attempt sees the result in the state
}

// usual returns the setting that suits the way in which the addresses are delivered.
func (s *Service) usual() state.Tiebreak {
	if len(s.cfg.File().Delivered(s.node.LastKnownState().Instances, config.ByCloud, config.ByProvider)) > 0 {
		return byCloud
	}
	return state.Tiebreak{Mode: state.TiebreakLAN}
}

// lanBesidePairLevel is the feature level of the first release that accepted lan beside allowed_address_pair.
const lanBesidePairLevel = 10

// staysOnOwner reports whether the cluster is from a release that refused it lan. An upgrade must not
// weaken such a pair's guarantee.
func (s *Service) staysOnOwner() bool {
	t := s.usual()
	wasRefused := t != byCloud && !s.cfg.File().OnlyARP() && s.obstacle(t.Mode) == nil
	return wasRefused && s.node.State().FeatureLevel() < lanBesidePairLevel
}

// DelaysRaise is for cluster.Options. The raise erases the cluster's age, so a pair that stays on owner commits that first.
func (s *Service) DelaysRaise() bool {
	_, paired := s.peer()
	return paired && s.node.State().Tiebreak.Mode == state.TiebreakAuto && s.staysOnOwner()
}

// chooseDefault sets the usual setting if its test passes, and lan without an arbiter if a node has no gateway. A test that
// fails settles nothing: the pair acts as under owner, and the test is repeated.
func (s *Service) chooseDefault(ctx context.Context, from state.Tiebreak) error {
	t := s.usual()
	if s.staysOnOwner() {
		t = state.Tiebreak{Mode: state.TiebreakOwner}
	}
	_, err := s.change(ctx, t, &from)
	if refusedWith(err, codeNoGateway) {
		_, err = s.change(ctx, withoutGateway, &from)
	}
	return err
}

// retestLAN tests lan once for a pair that has owner. The second release stored owner when its first test
// failed, but an operator may have chosen it to rule out two owners. So status gets the result, and the setting stays.
func (s *Service) retestLAN(ctx context.Context, now *state.State) bool {
	peer, paired := s.peer()
	if status := s.keeper.Status(); !paired || !s.leads() || !status.InTouch || status.Own.Preflight.Done || len(now.VirtualAddresses()) == 0 {
		return true
	}
	t, err := s.tryWith(ctx, peer, s.usual())
	if refusedWith(err, codeNoGateway) {
		t, err = s.tryWith(ctx, peer, withoutGateway)
	}
	if err != nil && !refusedWith(err, state.CodeBadRequest) {
		return false // no result yet
	}
	result := pair.PreflightOf(0, err)
	if err == nil {
		result.Passed = t.String()
	}
	s.keeper.Report(now.Pair.Series, result)
	return true
}

func refusedWith(err error, code string) bool {
	r, ok := errors.AsType[*state.Refusal](err)
	return ok && r.Code == code
}
