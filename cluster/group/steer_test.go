package group

import (
	"testing"
	"time"
)

func TestCampaignDelayFollowsRank(t *testing.T) {
	const h = 300 * time.Millisecond
	order := []string{"a", "b", "c"}
	for _, tt := range []struct {
		name       string
		order      []string
		self       string
		voters     int
		leaderless time.Duration
		delay      time.Duration
		stand      bool
	}{
		{"nothing known", nil, "a", 3, h, 0, true},
		{"the best goes at once", order, "a", 3, h, 0, true},
		{"the next waits a step", order, "b", 3, h, rankStep, true},
		{"and the next two", order, "c", 3, h, 2 * rankStep, true},
		{"five voters: the best may notice later", order, "b", 5, h, rankStep + h/5, true},
		{"five voters, the best", order, "a", 5, h, 0, true},
		{"unfit waits", order, "w", 3, h, 0, false},
		{"unfit, last resort", order, "w", 3, 3 * h, 0, true},
	} {
		delay, stand := campaignDelay(tt.order, tt.self, tt.voters, h, tt.leaderless)
		if delay != tt.delay || stand != tt.stand {
			t.Errorf("%s: got %v %v, want %v %v", tt.name, delay, stand, tt.delay, tt.stand)
		}
	}
	if _, stand := campaignDelay(order, "w", 3, 20*time.Millisecond, 100*time.Millisecond); stand {
		t.Error("last resort at a short timeout came before its minimum")
	}
}

func TestPreVoteForAWorseCandidateIsDelayed(t *testing.T) {
	order := []string{"a", "b", "c"}
	const h = 300 * time.Millisecond
	for _, tt := range []struct {
		self, candidate string
		behind          bool
		want            time.Duration
	}{
		{"a", "b", false, windowMax},
		{"a", "c", false, windowMax},
		{"a", "b", true, rankStep},
		{"a", "c", true, 2 * rankStep},
		{"b", "a", false, 0},
		{"w", "b", false, 0}, // a voter that cannot own has no claim
		{"a", "w", false, 0}, // last resort: the log decides
	} {
		if got := preVoteDelay(order, tt.self, tt.candidate, 0, h, tt.behind); got != tt.want {
			t.Errorf("%s asked by %s: got %v, want %v", tt.self, tt.candidate, got, tt.want)
		}
	}
}

func TestElectionDelayGrowsWithTheNumberOfGroups(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		groups          int
		heartbeat, want time.Duration
	}{{0, 300 * ms, 0}, {4, 300 * ms, 16 * ms}, {64, 300 * ms, 75 * ms}, {64, 2000 * ms, 256 * ms}} {
		if got := contentionDelay(tt.groups, tt.heartbeat); got != tt.want {
			t.Errorf("%d groups at %v: got %v, want %v", tt.groups, tt.heartbeat, got, tt.want)
		}
	}
}

func TestNodeDoesNotBothCampaignAndYieldInOneWindow(t *testing.T) {
	const window = 50 * time.Millisecond
	type step struct {
		advance bool // else yield
		better  bool
		at      time.Duration
		left    time.Duration
	}
	tests := []struct {
		name  string
		steps []step
	}{
		{"alone", []step{{advance: true, at: 1}, {advance: true, at: 2}}},
		{"gone ahead, a better one waits", []step{{advance: true, at: 0}, {better: true, at: 10 * time.Millisecond, left: 40 * time.Millisecond}}},
		{"gone ahead, a worse one waits", []step{{advance: true, at: 0}, {at: 10 * time.Millisecond, left: 40 * time.Millisecond}}},
		{"gone ahead in vain", []step{{advance: true, at: 0}, {better: true, at: window}}},
		{"yielded to a better one", []step{{better: true, at: 0}, {advance: true, at: 10 * time.Millisecond, left: 40 * time.Millisecond}}},
		{"the better one has had its time", []step{{better: true, at: 0}, {advance: true, at: window}}},
		{"a worse one does not go first", []step{{at: 0}, {advance: true, at: 0}}},
		{"two candidates, one voter", []step{{better: true, at: 0}, {better: true, at: 1}}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var b ballot
			for i, s := range test.steps {
				var left time.Duration
				if s.advance {
					left = b.advance(s.at, window)
				} else {
					left = b.yield(s.at, window, s.better)
				}
				if left != s.left {
					t.Errorf("step %d: %v left, want %v", i, left, s.left)
				}
			}
		})
	}
}
