package group

import (
	"testing"
	"time"
)

// A new owner answers first. Only then does it write its log and wake the loops that watch the group.
func TestTakeoverComesBeforeOtherWork(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		target := others[0].proc
		s.advance(time.Second)
		changed, last := target.group.Changed(), target.raft.LastIndex()
		check := func(when string, want bool) {
			told := false
			select {
			case <-changed:
				told = true
			default:
			}
			if wrote := target.raft.LastIndex() > last; told != want || wrote != want {
				t.Errorf("%s: watchers told %t, log written %t", when, told, wrote)
			}
		}
		const otherGroups = 50 * time.Millisecond // their elections
		target.rush.Extend(otherGroups)
		done := s.handOver(owner, others[0])
		s.advance(otherGroups - time.Millisecond)
		if status := target.group.Status(); status.LeaseUntil <= others[0].now() {
			t.Errorf("no lease: %+v", status)
		}
		check("during the takeover", false)
		s.advance(otherGroups)
		check("after it", true)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// The votes of a transfer give a lease, so the first append can wait. It must still renew that lease.
func TestFirstAppendYieldsToTheTakeover(t *testing.T) {
	directed(t, 3, func(s *sim, owner *simHost, others []*simHost) {
		target := others[0].proc
		s.advance(time.Second)
		appended := func() bool { return target.group.trans.matches(target.raft.CurrentTerm(), others[1].id) > 0 }
		length := target.group.length()
		target.rush.Extend(length)
		done := s.handOver(owner, others[0])
		s.advance(length / 5)
		if status := target.group.Status(); status.LeaseUntil <= others[0].now() || appended() {
			t.Errorf("early in the lease: %+v, appended %t", status, appended())
		}
		if s.advance(length / 5); !appended() {
			t.Error("the append waits for more than a quarter of the lease")
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestGraceAfterAStallIsSkippedDuringElections(t *testing.T) {
	const heartbeat = 300 * time.Millisecond
	for name, tt := range map[string]struct {
		late     time.Duration
		electing bool
		want     time.Duration
	}{
		"on time":                              {time.Millisecond, false, 0},
		"after a stall":                        {heartbeat, false, heartbeat / graceShare},
		"behind the elections of other groups": {heartbeat, true, 0},
	} {
		if got := wakeGrace(tt.late, heartbeat, tt.electing); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
