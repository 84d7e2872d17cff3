package display

import (
	"testing"
	"time"
)

func TestTimesAreShownInTheLocalZone(t *testing.T) {
	was := time.Local
	t.Cleanup(func() { time.Local = was })
	at := time.Date(2026, 7, 1, 23, 30, 0, 0, time.FixedZone("JST", 9*3600))
	for _, tt := range []struct {
		zone       *time.Location
		text, want string
	}{
		{time.UTC, "claimed once, last at " + UTC(at), "claimed once, last at 2026-07-01 14:30:00 UTC"},
		{time.FixedZone("CEST", 2*3600), "moved (" + UTC(at) + ")", "moved (2026-07-01 16:30:00 CEST)"},
		{time.UTC, "since " + UTC(at) + ", last at " + UTC(at.Add(time.Minute)), "since 2026-07-01 14:30:00 UTC, last at 2026-07-01 14:31:00 UTC"},
		{time.UTC, "2026-13-01T00:00:00Z", "2026-13-01T00:00:00Z"},
		{time.UTC, "no moment at all", "no moment at all"},
	} {
		time.Local = tt.zone
		if got := LocalizeTimes(tt.text); got != tt.want {
			t.Errorf("LocalizeTimes(%q) = %q, want %q", tt.text, got, tt.want)
		}
	}
	time.Local = time.FixedZone("CEST", 2*3600)
	if got, want := TimeMillis(at), "2026-07-01 16:30:00.000 CEST"; got != want {
		t.Errorf("ShowMillis: %q, want %q", got, want)
	}
}
