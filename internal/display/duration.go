package display

import (
	"strings"
	"time"
)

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
