package group

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestElectionWaitsForDisks(t *testing.T) {
	for _, c := range []struct {
		name  string
		tally tally
		want  bool
	}{
		{"a needed voter is writing", tally{voters: 3, granted: 1, writing: 1}, true},
		{"only the own vote is missing", tally{voters: 3, granted: 2}, true},
		{"the others are dead", tally{voters: 3, granted: 1}, false},
		{"a split vote beside a disk that hangs", tally{voters: 3, granted: 1, refused: 1, writing: 1}, false},
		{"one of five has refused", tally{voters: 5, granted: 1, refused: 1, writing: 2}, true},
		{"too few of five are alive", tally{voters: 5, granted: 1, writing: 1}, false},
	} {
		if got := c.tally.waitsForDisks(); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// After a crash, the node could give that vote to a second winner of the same term.
func TestCandidateDoesNotWinBeforeItsVoteIsOnDisk(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		term, best := owner.proc.raft.CurrentTerm(), others[0]
		best.store.syncTime.Store(int64(2 * time.Second))
		owner.kill()
		s.advance(1900 * time.Millisecond)
		if r := best.proc.raft; r.State() != raft.Candidate || r.CurrentTerm() != term+1 {
			t.Errorf("%v in term %d, want a candidate in term %d", r.State(), r.CurrentTerm(), term+1)
		}
		s.within(time.Second, "it owns", best.answers)
	})
}

func TestHangingDiskDoesNotBlockTheOtherVoters(t *testing.T) {
	for hung := range 2 {
		directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
			others[hung].store.syncTime.Store(int64(time.Hour))
			owner.kill()
			s.advance(5 * time.Second)
			owner.boot()
			s.within(6*s.hb+s.net.timeout, "a node owns", func() bool { return s.owner() != nil })
		})
	}
}
