package display

import (
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"90m":                  "2026-03-10 09:30:00",
		"7d":                   "2026-03-03 11:00:00",
		"2026-03-01":           "2026-02-28 23:00:00",
		"2026-03-01 14:05":     "2026-03-01 13:05:00",
		"2026-03-01 14:05:09":  "2026-03-01 13:05:09",
		"2026-03-01T14:05:09Z": "2026-03-01 14:05:09",
	} {
		if got, err := ParseSince(text, now); err != nil || got.UTC().Format(time.DateTime) != want {
			t.Errorf("%q: %v, %v; want %s UTC", text, got, err, want)
		}
	}
	for _, text := range []string{"", "7", "-1h", "-1d", "d", "2026-13-01", "soon"} {
		if got, err := ParseSince(text, now); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}
