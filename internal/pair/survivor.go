package pair

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file lets an operator end the guess of the LAN tie-breaker, by saying that the peer is gone.

const (
	// sightingLasts is how long a frame of the peer shows that it runs, at least. A peer that misses
	// heartbeats advertises three times per timeout.
	sightingLasts = 2 * time.Second
	dismissPoll   = 20 * time.Millisecond
)

// A Sighting is what the LAN shows of a peer whose heartbeats are missing.
type Sighting struct {
	Runs bool
	// Serves has the IDs of the groups whose addresses the peer serves.
	Serves []string
}

// A survivor is what a node keeps in memory while its peer is away.
type survivor struct {
	mu       sync.Mutex
	seenAt   time.Duration
	servesAt map[string]time.Duration // by group ID
	token    state.TokenRecord
}

// Sight records that the LAN has shown the peer, and whether it serves a group. The name is released through cluster.Options.Pair.
func (k *Keeper) Sight(group string, serves bool) {
	s := &k.survivor
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seenAt = k.cfg.Now()
	if serves {
		s.servesAt[group] = s.seenAt
	} else if s.seenAt-s.servesAt[group] > k.sightingLasts() {
		delete(s.servesAt, group)
	}
}

// Sighting returns what the LAN has shown lately.
func (k *Keeper) Sighting() Sighting {
	s, since := &k.survivor, k.cfg.Now()-k.sightingLasts()
	s.mu.Lock()
	defer s.mu.Unlock()
	serves := slices.DeleteFunc(slices.Sorted(maps.Keys(s.servesAt)), func(id string) bool { return s.servesAt[id] <= since })
	return Sighting{Runs: s.seenAt != 0 && s.seenAt > since, Serves: serves}
}

func (k *Keeper) sightingLasts() time.Duration {
	return max(sightingLasts, 2*k.host.State().Heartbeat.Current)
}

// Guessing reports whether the peer is silent under a tie-breaker with stand-ins.
func (s Status) Guessing() bool {
	return s.Active && s.Absent && s.Pair.Tiebreak.Mode.StandsIn()
}

// KeepToken keeps a join token that this node cannot commit without its peer. It replaces an earlier one.
func (k *Keeper) KeepToken(t state.TokenRecord) {
	k.survivor.mu.Lock()
	defer k.survivor.mu.Unlock()
	k.survivor.token = t
}

// KeptToken returns the token of KeepToken, or the zero value. A nil Keeper has none.
func (k *Keeper) KeptToken() state.TokenRecord {
	if k == nil {
		return state.TokenRecord{}
	}
	k.survivor.mu.Lock()
	defer k.survivor.mu.Unlock()
	return k.survivor.token
}

// Dismiss takes the third vote from a peer that an operator has declared gone for good, and returns when
// this node leads every group. The caller then removes the peer, and calls done. Dismiss does nothing
// unless this node is guessing, and refuses while the LAN shows the peer. name is the peer's.
func (k *Keeper) Dismiss(ctx context.Context, name string) (done func(), err error) {
	status, nothing := k.Status(), func() {}
	if !status.Guessing() {
		return nothing, nil
	}
	groups := func() survey { return surveyOf(k.vote.Groups(), status.Pair.Voter()) }
	gone := k.poll(ctx, 2*k.sightingLasts(), func() bool {
		return k.Status().Guessing() && groups().silence >= k.sightingLasts() && !k.Sighting().Runs
	})
	switch now := k.Status(); {
	case gone:
	case !now.Guessing():
		return nothing, nil // the ordinary rules of a removal decide
	default:
		return nothing, NotGone(name)
	}
	set := func(series uint64) {
		k.board.update(func(in *inputs) { in.dismissed = series })
		wait.Notify(k.wake)
	}
	done = func() {
		if _, removed := k.host.State().Removed[status.PeerID]; !removed {
			set(0)
		}
	}
	k.cfg.Log.Warn("an operator has declared the peer gone; this node takes the third vote", "member", name)
	set(status.Pair.Series)
	leads := func() bool {
		return !slices.ContainsFunc(groups().paired, func(v View) bool { return !v.Leading || !v.OnLAN && !v.Backed })
	}
	if !k.poll(ctx, stopbudget.PeerCatchUp, leads) {
		done()
		return nothing, state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node could not take the place of %s", name)
	}
	return done, nil
}

// NotGone refuses the removal of a peer that runs. It could not be told, and would stand in one day.
func NotGone(name string) error {
	return state.Refuse(state.CodeBadRequest, "repair the connection between the nodes, or switch "+name+" off and try again",
		"%s is not gone: its frames arrive on the LAN", name)
}

// poll reports whether holds became true in time. The groups do not signal the length of a silence.
func (k *Keeper) poll(ctx context.Context, within time.Duration, holds func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !holds() {
		if wait.Sleep(ctx, dismissPoll) != nil {
			return false
		}
	}
	return true
}

// needsThirdVoter reports whether the groups of a node that has dismissed its peer must get their leases
// from the third voter. The LAN gives none to a node that is drained or has lost its gateway, and a
// leader without a lease steps down. A stand-in keeps its lease from the LAN until it leads.
func needsThirdVoter(groups []View) bool {
	return slices.ContainsFunc(groups, func(v View) bool { return !v.OnLAN }) &&
		!slices.ContainsFunc(groups, func(v View) bool { return v.OnLAN && !v.Leading })
}
