package group

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestConfigurationThatWasNotStoredIsDropped(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		before := owner.proc.group.Voters()
		owner.store.full.Store(true)
		if err := owner.proc.raft.RemoveServer(raft.ServerID(others[0].id), 0, 0).Error(); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("the removal: %v", err)
		}
		s.advance(10 * s.hb)
		if got := owner.proc.group.Voters(); !slices.Equal(got, before) {
			t.Errorf("the voters are %v, and every log says %v", got, before)
		}
		if s.owner() == nil {
			t.Error("nobody owns")
		}
	})
}

func TestFollowerCatchesUpAfterItCouldNotReplaceEntries(t *testing.T) {
	directed(t, 3, func(s *sim, deposed *simHost, others []*simHost) {
		for _, o := range others {
			s.net.change(deposed.name, o.name, func(l *simLink) { l.cut(false) })
			s.net.change(o.name, deposed.name, func(l *simLink) { l.cut(false) })
		}
		for range 3 {
			deposed.proc.raft.Apply([]byte("{}"), time.Second) // never committed
		}
		s.within(10*s.hb, "another owns", func() bool { return s.owner() != nil && s.owner() != deposed })
		next := s.owner()
		s.write(next, 5)
		deposed.store.full.Store(true)
		s.net.healAll()
		s.within(20*s.hb, "a write fails", func() bool { return !deposed.store.full.Load() })
		s.awaitLog(deposed, next)
	})
}

func TestConfigurationIsRestoredFromASnapshot(t *testing.T) {
	directed(t, 1, func(s *sim, owner *simHost, _ []*simHost) {
		g, added := owner.proc.group, raft.Server{Suffrage: raft.Voter, ID: "new", Address: "new:1"}
		s.write(owner, beyondTrailing)
		s.compact(owner)
		owner.store.full.Store(true)
		if err := g.SetServer(added, time.Second); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("the addition: %v", err)
		}
		s.quiet()
		added.Suffrage = raft.Nonvoter
		if err := g.SetServer(added, time.Second); err != nil || len(g.Voters()) != 1 {
			t.Errorf("the next change: %v; voters %v", err, g.Voters())
		}
	})
}
