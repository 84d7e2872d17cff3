package pauses

import (
	"testing"
	"time"
)

func TestAutoHeartbeatSteps(t *testing.T) {
	const ms, day = time.Millisecond, 24 * time.Hour
	type pause struct{ after, length time.Duration } // a length of 0 only lets time pass
	for name, c := range map[string]struct {
		pauses []pause
		limit  time.Duration
		want   time.Duration
	}{
		"one pause":                    {pauses: []pause{{day, 1500 * ms}}},
		"two harmless ones":            {pauses: []pause{{day, 150 * ms}, {day, 150 * ms}}},
		"two that were outages":        {pauses: []pause{{day, 2500 * ms}, {day, 2500 * ms}}},
		"two that overlap":             {pauses: []pause{{day, 1500 * ms}, {ms, 1500 * ms}}},
		"two, nine days apart":         {pauses: []pause{{day, 1500 * ms}, {9 * day, 1500 * ms}}},
		"a weekly backup":              {pauses: []pause{{day, 480 * ms}, {7 * day, 480 * ms}, {7 * day, 480 * ms}, {7 * day, 0}}, want: 1200 * ms},
		"the shorter decides":          {pauses: []pause{{day, 1500 * ms}, {day, 200 * ms}}, want: 600 * ms},
		"a short one in between":       {pauses: []pause{{day, 1500 * ms}, {day, 200 * ms}, {day, 1500 * ms}}, want: 2400 * ms},
		"eight quiet days":             {pauses: []pause{{day, 1500 * ms}, {day, 1500 * ms}, {9 * day, 0}}, want: 1200 * ms},
		"shorter pauses let it fall":   {pauses: []pause{{day, 1500 * ms}, {day, 1500 * ms}, {5 * day, 200 * ms}, {4 * day, 0}}, want: 1200 * ms},
		"it falls back to the default": {pauses: []pause{{day, 200 * ms}, {day, 200 * ms}, {9 * day, 0}}},
		"a limit between two steps":    {pauses: []pause{{day, 1500 * ms}, {day, 1500 * ms}}, limit: 1500 * ms, want: 1200 * ms},
		"a fixed number":               {pauses: []pause{{day, 1500 * ms}, {day, 1500 * ms}}, limit: MinTimeout},
	} {
		var a AutoHeartbeat
		now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
		if c.limit == 0 {
			c.limit = MaxTimeout
		}
		for _, p := range c.pauses {
			now = now.Add(p.after)
			a = a.paused(Pause{"n", p.length, now}, nil).at(now, c.limit, true)
		}
		if a.Floor != c.want || a.Check() != nil {
			t.Errorf("%s: the floor is %v, want %v: %v", name, a.Floor, c.want, a.Check())
		}
		if later := a.at(now.Add(30*day), c.limit, false); later.Floor != c.want || later.Longest.Length != 0 {
			t.Errorf("%s: a month later, with a member down: %+v", name, later)
		}
	}
}

func TestPauseThatAnotherNodeSawCountsOnce(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	elsewhere := [][autoSteps]Pause{AutoHeartbeat{}.paused(Pause{"a", time.Second, now}, nil).Recent}
	for after, want := range map[time.Duration]time.Duration{10 * time.Millisecond: 0, time.Minute: MaxTimeout} {
		if got := (AutoHeartbeat{}).paused(Pause{"b", time.Second, now.Add(after)}, elsewhere).Floor; got != want {
			t.Errorf("a pause that ends %v later gives the floor %v, want %v", after, got, want)
		}
	}
}
