package display

import (
	"regexp"
	"time"
)

// UTC is a moment in a text that travels: RFC 3339, in UTC, to the second.
func UTC(t time.Time) string { return t.UTC().Format(time.RFC3339) }

var written = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// Time is a moment on the screen, in the zone of this process: 2026-03-01 14:05:09 CET.
func Time(t time.Time) string { return t.Local().Format(time.DateTime + " MST") }

// TimeMillis is Show with milliseconds.
func TimeMillis(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05.000 MST") }

// LocalizeTimes is a text on the screen: each moment that Text wrote is as Show writes it.
func LocalizeTimes(text string) string {
	return written.ReplaceAllStringFunc(text, func(s string) string {
		t, err := time.Parse(time.RFC3339, s)
		if err != nil {
			return s // such as a 13th month
		}
		return Time(t)
	})
}
