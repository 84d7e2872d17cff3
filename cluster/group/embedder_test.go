package group

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// These tests are a program that was written against release 0.3.0, and they pass with that release too.

// A program calls Group.Raft once, and keeps the pointer.
type program struct {
	*raft.Raft
	observed chan raft.Observation
}

func embed(h *simHost) program {
	p := program{h.proc.group.Raft(), make(chan raft.Observation, 4096)}
	p.RegisterObserver(raft.NewObserver(p.observed, false, nil))
	return p
}

// sees waits for an observation of type T that is wanted.
func sees[T any](s *sim, p program, wanted func(T) bool) {
	s.t.Helper()
	s.within(15*time.Second, fmt.Sprintf("the program observes a %T", *new(T)), func() bool {
		for len(p.observed) > 0 {
			if data, ok := (<-p.observed).Data.(T); ok && wanted(data) {
				return true
			}
		}
		return false
	})
}

// result waits for a future.
func (s *sim) result(f raft.Future) error {
	s.t.Helper()
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	s.within(15*time.Second, "the future completes", func() bool { return len(done) > 0 })
	return <-done
}

func TestProgramKeepsItsRaftAfterAFailedWrite(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		p := embed(owner)
		owner.store.full.Store(true)
		if err := s.result(p.RemoveServer(raft.ServerID(others[0].id), 0, 0)); !errors.Is(err, syscall.ENOSPC) {
			s.t.Fatalf("the removal: %v", err)
		}
		sees(s, p, func(is raft.RaftState) bool { return is == raft.Follower })
		s.quiet()
		if s.owner() != owner {
			s.move(s.owner(), owner)
		}
		sees(s, p, func(o raft.LeaderObservation) bool { return string(o.LeaderID) == owner.id })
		if owner.proc.group.Raft() != p.Raft || p.State() != raft.Leader || !<-p.LeaderCh() {
			s.t.Fatalf("the program's Raft is %v", p.Raft)
		}
		if servers := p.GetConfiguration().Configuration().Servers; len(servers) != 3 {
			t.Errorf("the servers are %v", servers)
		}
		err := errors.Join(s.result(p.Barrier(0)), s.result(p.VerifyLeader()), s.result(p.Snapshot()), s.result(p.AddNonvoter("new", "new:1", 0, time.Second)))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestProgramSeesTheLoserOfAnElectionFollow(t *testing.T) {
	directed(t, 5, func(s *sim, owner *simHost, others []*simHost) {
		loser := others[3]
		p := embed(loser)
		term := p.CurrentTerm()
		owner.kill()
		s.isolate(loser)
		s.advance(s.hb / 2)
		if err := loser.proc.group.HandleRelease(Release{Term: term, Seq: 1, From: owner.id, To: loser.id}); err != nil {
			s.t.Fatal(err)
		}
		sees(s, p, func(is raft.RaftState) bool { return is == raft.Candidate })
		s.within(2*s.hb, "another node wins", func() bool { return s.leader() != nil })
		s.net.healAll()
		sees(s, p, func(is raft.RaftState) bool { return is == raft.Follower })
		s.advance(2 * time.Second)
		if _, leader := p.LeaderWithID(); p.State() != raft.Follower || p.CurrentTerm() != term+1 || string(leader) != s.owner().id {
			t.Errorf("%v of %q in term %d, want a follower in term %d", p.State(), leader, p.CurrentTerm(), term+1)
		}
	})
}

// Only Group.Transfer releases the lease first.
func TestProgramsOwnTransferIsRefused(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, _ []*simHost) {
		p := embed(owner)
		if err := s.result(p.LeadershipTransfer()); err == nil {
			t.Error("the transfer has succeeded")
		}
		if gap := s.unownedDuring(5 * time.Second); gap > 0 || !owner.answers() {
			t.Errorf("nobody answered for %v; the owner is the same: %t", gap, owner.answers())
		}
		s.write(owner, 1)
	})
}

func TestProgramsOwnTransferToADeadNodeEnds(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		p, dead := embed(owner), others[0]
		dead.kill()
		s.write(owner, 1)
		transfer := p.LeadershipTransferToServer(raft.ServerID(dead.id), raft.ServerAddress(dead.name+":7355"))
		if gap := s.unownedDuring(5 * time.Second); gap > 15*time.Millisecond || !owner.answers() {
			t.Errorf("nobody answered for %v; the owner is the same: %t", gap, owner.answers())
		}
		t.Logf("the transfer: %v", s.result(transfer))
		s.write(owner, 1)
	})
}

func TestProgramObservesHeartbeatsFailAndResume(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		p, peer := embed(owner), others[0]
		peer.kill()
		sees(s, p, func(o raft.FailedHeartbeatObservation) bool { return string(o.PeerID) == peer.id })
		peer.boot()
		sees(s, p, func(o raft.ResumedHeartbeatObservation) bool { return string(o.PeerID) == peer.id })
	})
}

func TestProgramCannotDisturbFailoverByReloadConfig(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		for _, h := range s.hosts {
			p := embed(h)
			c := p.ReloadableConfig()
			c.TrailingLogs++
			if err := p.ReloadConfig(c); (err == nil) != (p.ReloadableConfig().TrailingLogs == c.TrailingLogs) {
				t.Errorf("ReloadConfig returned %v, and the settings are %+v", err, p.ReloadableConfig())
			}
			c.HeartbeatTimeout, c.ElectionTimeout = time.Second, time.Second
			if p.ReloadConfig(c) == nil {
				t.Error("the program has changed the timeouts")
			}
		}
		owner.kill()
		s.within(2*s.hb, "the next node owns", others[0].answers)
	})
}
