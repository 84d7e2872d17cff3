package display

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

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
