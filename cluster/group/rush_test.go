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
		if standing := target.group.Standing(); standing.LeaseUntil <= others[0].now() {
			t.Errorf("no lease: %+v", standing)
		}
		check("during the takeover", false)
		s.advance(otherGroups)
		check("after it", true)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
