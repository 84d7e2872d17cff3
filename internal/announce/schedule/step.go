// Package schedule decides which request an announcer's driver gets next. It is pure, and only State.Step changes
// its state. "When a node asks, waits and yields" in ../DESIGN.md has the rules.
package schedule

import (
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A State is the progress of one announcer for one instance. The zero value is ready for a Configure.
//
// A State combines five state machines: round, split, poll, preflight and holder. Each type lists its own states
// and invariants. At each Tick, choose decides whether the round or the poll may send. Preflight checks run beside both.
//
// The caller must keep these rules:
//   - Each Request gets one Reply, even after a new round has begun. Otherwise an open poll blocks all later polls.
//   - A Reply has an Error unless it is OK.
//   - A Tick that has Removed, or lacks Owned, follows a Lease with Epoch 0.
//
// Invariants:
//   - Only a Tick sends a request with Request.InRound, and it sends at most one.
//   - A stale Reply changes nothing but poll.open and preflight.open.
//   - mayListen is set when a probe's ensure request is sent. Only the Reply to a release of the current round clears it.
type State struct {
	settings Settings
	// revision counts the replacements of the driver or the addresses.
	revision uint64
	// checkRevision counts the changes of what a preflight check tests: those, and the addresses beside them.
	checkRevision uint64
	round         round
	lastMove      move
	split         split
	poll          poll
	preflight     preflight
	holder        holder
	// mayListen means that a probe was asked to open its port, and has not answered a release since.
	mayListen bool
}

// Step applies an input at a time on the lease's clock.
func (s State) Step(now time.Duration, in Input) (State, Output) {
	var out Output
	switch in := in.(type) {
	case Configure:
		s.configure(in)
	case Lease:
		s.followPeer(now, in.Apart)
		out.NewRound = s.followLease(now, in)
	case Tick:
		out = s.tick(now, in)
		s.followHolder(in.Peers)
	case Reply:
		out = s.reply(now, in)
	case CheckNow:
		out.Send = []Request{s.sendPreflight()}
	case DriverExit:
		s.driverExited(now)
	}
	return s, out
}

func (s *State) configure(in Configure) {
	s.settings = in.Settings
	if in.Replaced || in.BesideChanged {
		s.checkRevision++
		s.preflight.at = 0
	}
	if in.Replaced {
		s.revision++
		s.holder.forget()
	}
}

func (s *State) tick(now time.Duration, in Tick) Output {
	out := Output{Wait: never}
	if mustClose := s.mayListen && (in.Removed || !in.Owned); mustClose && s.round.open == "" {
		// A lapse sends no release, and the group's next lease would let the port answer again.
		s.round.plan(message.Release, now)
	}
	if due := !s.preflight.open && now >= s.preflight.at; due && !in.Removed {
		out.Send = append(out.Send, s.sendPreflight())
	}
	purpose := s.choose(in.Useless)
	if purpose == ForPoll && s.split.apart {
		s.round.seen.here = s.poll.here && s.owns()
	}
	switch at := s.dueAt(purpose); {
	case at == never:
	case now < at:
		out.Wait = at - now
	case purpose == ForPoll:
		out.Send = append(out.Send, s.sendPoll())
	default:
		out.Send = append(out.Send, s.sendPlanned())
	}
	return out
}

// choose returns whether this node sends the owner's requests, only polls, or with 0 sends nothing.
func (s *State) choose(useless bool) Purpose {
	wouldServeNobody := s.round.next == message.Ensure && s.settings.ByAPI && useless
	switch {
	case s.round.next == message.Release:
		return ForOwner
	case s.split.apart && !(s.owns() && s.mayAsk()):
		return ForPoll
	case wouldServeNobody && s.holder.isPeer && s.settings.ByProvider:
		return 0 // that peer answers even without its daemon
	case wouldServeNobody && !s.holder.isPeer && !s.round.displacesNobody:
		return ForPoll // an operator may have chosen a working machine
	}
	return ForOwner
}

// dueAt returns the time of the next request for a purpose. None is due while one is open.
func (s *State) dueAt(p Purpose) time.Duration {
	switch {
	case p == ForPoll && !s.poll.open:
		return s.poll.at
	case p == ForOwner && s.round.next != "" && s.round.open == "":
		return s.round.at
	}
	return never
}

func (s *State) request(p Purpose, verb message.Verb) Request {
	return Request{Purpose: p, Verb: verb, Epoch: s.round.epoch, round: s.round.number, revision: s.revision, checkRevision: s.checkRevision, apart: s.split.apart}
}

func (s *State) reply(now time.Duration, r Reply) (out Output) {
	switch r.To.Purpose {
	case ForPoll:
		s.poll.open = false
	case ForPreflight:
		s.preflight.open = false
	}
	if s.isStale(r.To) {
		return Output{Stale: true}
	}
	switch r.To.Purpose {
	case ForOwner:
		s.ownerReplied(now, r)
		out.MoveTook, out.Moved = s.recordMove(r)
	case ForPoll:
		s.pollReplied(now, r)
	case ForPreflight:
		s.preflightReplied(now, r)
		if unnamed := s.settings.ByProvider && s.holder.ownNames == nil; unnamed && r.OK {
			out.Send = []Request{s.request(ForNames, message.Observe)}
		}
	case ForNames:
		if r.OK {
			s.holder.ownNames = r.Self
		}
	}
	return out
}

func (s *State) isStale(r Request) bool {
	switch r.Purpose {
	case ForOwner:
		return r.round != s.round.number
	case ForPoll:
		awaited := s.split.apart || !r.apart && s.round.next == message.Ensure
		return r.round != s.round.number || !awaited
	case ForPreflight:
		return r.checkRevision != s.checkRevision
	case ForNames:
		return r.revision != s.revision
	}
	return false
}
