package group

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// The commit index can overtake the entry on the way to the slower follower. If that follower were
// elected without it, it would wait for its disk before it owns.
func TestSlowerFollowerLearnsOfEveryCommit(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		slow := others[0]
		s.alter(owner, slow, time.Hour, func(l *simLink) { l.delay = s.hb / 10 })
		for range 20 {
			if err := owner.proc.group.Apply(s.t.Context(), state.Command{Heartbeat: &s.hb}); err != nil {
				s.t.Fatal(err)
			}
			committed := owner.proc.raft.CommitIndex()
			s.within(s.hb, "the follower commits", func() bool { return slow.proc.raft.CommitIndex() >= committed })
		}
	})
}
