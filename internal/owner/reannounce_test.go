package owner

import (
	"testing"
	"time"
)

func TestReannouncementTriggers(t *testing.T) {
	const lease = 200 * time.Millisecond
	var d reannouncer
	for i, step := range []struct {
		at          time.Duration
		unreachable []string
		left        time.Duration
		want        string
	}{
		{1 * time.Second, nil, lease, ""},
		{2 * time.Second, []string{"lb3"}, lease, ""},
		{3 * time.Second, []string{"lb3", "lb2"}, lease, ""},
		{4 * time.Second, []string{"lb2"}, lease, "lb3 is reachable again"},
		{5 * time.Second, []string{"lb2"}, lease, ""},
		{5500 * time.Millisecond, []string{"lb2"}, 10 * time.Millisecond, ""},
		{6 * time.Second, []string{"lb2"}, lease, "the lease nearly expired"},
		{7 * time.Second, nil, lease, "lb2 is reachable again"},
		{60 * time.Second, nil, lease, "this process was paused"},
		{61 * time.Second, nil, lease, ""},
	} {
		if got := d.check(step.at, step.unreachable, step.left); got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestPrecautionaryAnnouncementWaitsForASecond(t *testing.T) {
	const ms = time.Millisecond
	var d reannouncer
	for _, tt := range []struct {
		now, announcedAt time.Duration
		reason, due      string
		wait             time.Duration
	}{
		{now: 5000 * ms, announcedAt: 4900 * ms},
		{now: 5030 * ms, announcedAt: 5000 * ms, reason: "lb2 is back", wait: 970 * ms},
		{now: 5500 * ms, announcedAt: 5000 * ms, wait: 500 * ms},
		{now: 6000 * ms, announcedAt: 5000 * ms, due: "lb2 is back"},
		{now: 7000 * ms, announcedAt: 6000 * ms},
		{now: 7100 * ms, announcedAt: 6000 * ms, reason: "lb3 is back", due: "lb3 is back"},
	} {
		if due, wait := d.schedule(tt.reason, tt.now, tt.announcedAt); due != tt.due || wait != tt.wait {
			t.Errorf("at %s: got %q and a wait of %s, want %q and %s", tt.now, due, wait, tt.due, tt.wait)
		}
	}
}
