package display

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// UTC is a moment in a text that travels: RFC 3339, in UTC, to the second.
func UTC(t time.Time) string { return t.UTC().Format(time.RFC3339) }

var written = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// Time is a moment on the screen, in the zone of this process: 2026-03-01 14:05:09 CET.
func Time(t time.Time) string { return t.Local().Format(time.DateTime + " MST") }

// TimeMillis is Time with milliseconds.
func TimeMillis(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05.000 MST") }

// LocalizeTimes prepares a text for the screen: it rewrites each moment from the format of UTC to that of Time.
func LocalizeTimes(text string) string {
	return written.ReplaceAllStringFunc(text, func(s string) string {
		t, err := time.Parse(time.RFC3339, s)
		if err != nil {
			return s // such as a 13th month
		}
		return Time(t)
	})
}

// Duration formats d like time.Duration.String, but without trailing units that are zero: "1h"
// instead of "1h0m0s". time.ParseDuration accepts the result.
func Duration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// ParseSince reads an age or a time. A time without a zone is in that of now.
func ParseSince(text string, now time.Time) (time.Time, error) {
	if age, err := time.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	if number, ok := strings.CutSuffix(text, "d"); ok {
		if days, err := strconv.ParseUint(number, 10, 16); err == nil {
			return now.AddDate(0, 0, -int(days)), nil
		}
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf(`%q: must be an age such as 90m or 7d, or a time such as 2026-03-01, "2026-03-01 14:05" or 2026-03-01T13:05:00Z`, text)
}
