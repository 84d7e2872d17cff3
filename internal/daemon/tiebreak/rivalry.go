package tiebreak

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/wait"
)

// Under tiebreak routed both nodes may have owned, and the network obeys the last request. This file has the
// owner repeat its hooks after those of its peer.

const (
	pathRepeat = "/peer/tiebreak-repeat"

	rivalryPoll = 100 * time.Millisecond
	tellWithin  = time.Second
)

// A rivalry is what a node owes to its peer, and what the peer has asked of it.
type rivalry struct {
	woken wait.Token
	hooks func(name string) routed.Hooks

	mu      sync.Mutex
	repeats map[string]repetition // by the name of the group
	// deliveries is by the ID of the group.
	deliveries map[string]routed.Delivery
}

// A repetition is the newest one of a group's master hook.
type repetition struct {
	count uint64
	// asked means that it corrects the peer's hook. That hook has not paused, so the repetition is urgent once clients reach the peer.
	asked, urgent bool
}

// Repeats returns hook.Ownership.Repeat and hook.Present.Urgent of a group, by name.
func (s *Service) Repeats(name string) (count uint64, urgent bool) {
	s.rivalry.mu.Lock()
	defer s.rivalry.mu.Unlock()
	return s.rivalry.repeats[name].count, s.rivalry.repeats[name].urgent
}

// settleRivalry follows the doubts of all groups until ctx ends.
func (s *Service) settleRivalry(ctx context.Context) {
	file := doubtFile{path: filepath.Join(s.cfg.DataDir, doubtsFile), log: s.cfg.Log}
	doubts := file.load()
	defer file.flush()
	s.cfg.Changed.Subscribe(s.rivalry.woken)
	alarms := s.keeper.Vote().Alarms()
	for {
		var again <-chan time.Time
		if s.Routed() {
			if pending := s.stepDoubts(ctx, doubts, &file); pending {
				again = time.After(rivalryPoll)
			}
		}
		select {
		case <-s.rivalry.woken:
		case <-alarms:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// stepDoubts reports whether a change may come that wakes nobody, as the end of a lease does.
func (s *Service) stepDoubts(ctx context.Context, doubts map[string]routed.Doubt, file *doubtFile) (pending bool) {
	for id, g := range s.keeper.Vote().Groups() {
		v, was := g.View(), doubts[id]
		d, ask := was.Step(time.Now(), s.rivalryFacts(id, v))
		if ask && s.tellPeer(ctx, pathRepeat, repeatRequest{id, d.Overlap(time.Now())}) {
			d = d.Asked()
		}
		doubts[id] = d
		if d.Open != was.Open || d.From != was.From {
			file.save(doubts)
		}
		pending = pending || d.Open || cloud.Apart(v)
	}
	return pending
}

func (s *Service) rivalryFacts(id string, v pair.View) routed.Facts {
	return routed.Facts{
		Tenure: s.cfg.Owners.Tenure(id), Backed: v.Backed, Follows: follows(v), StandsIn: v.OnLAN,
		Hooks: s.rivalry.hooks(s.node.GroupName(id)),
	}
}

func follows(v pair.View) bool { return !v.Leading && v.Leader != "" && !v.Quiet() }

// A repeatRequest names a group by its ID.
type repeatRequest struct {
	Group string `json:"group"`
	routed.Overlap
}

// tellPeer sends a reason to repeat the master hook, and reports whether the peer has confirmed.
func (s *Service) tellPeer(ctx context.Context, path string, in any) bool {
	ctx, cancel := context.WithTimeout(wait.Urgently(ctx), max(tellWithin, s.node.LastKnownState().Heartbeat.Current))
	defer cancel()
	peer, paired := s.peer()
	if !paired {
		return false
	}
	err := s.node.Call(ctx, peer.Address, path, in, nil)
	if err != nil {
		s.cfg.Log.Debug("cannot ask the peer to repeat its hooks", "request", in, "error", err)
	}
	return err == nil
}

// repeatHere has the commands for MASTER run again. A node that owns later runs them in any case.
func (s *Service) repeatHere(_ context.Context, in repeatRequest) (api.Done, error) {
	peer, paired := s.peer()
	if s.keeper.Vote().Groups()[in.Group] == nil || !paired {
		return api.Done{}, nil
	}
	name := s.node.GroupName(in.Group)
	s.cfg.Log.Info("the owner repeats its hooks for MASTER, because the network may deliver to the peer", "group", name)
	s.cfg.Owners.NoteRival(in.Group, peer.Name, in.Overlap)
	s.repeat(name, true)
	return api.Done{}, nil
}

func (s *Service) repeat(name string, asked bool) {
	s.rivalry.mu.Lock()
	s.rivalry.repeats[name] = repetition{count: s.rivalry.repeats[name].count + 1, asked: asked}
	s.rivalry.mu.Unlock()
	s.cfg.Changed.Notify()
}
