package display

import (
	"testing"
	"time"
)

func TestDurationIsFormattedForPeople(t *testing.T) {
	for _, want := range []string{"0s", "300ms", "10s", "1m", "10m", "1m30s", "1h", "720h", "1h30m", "1h0m5s", "-2m"} {
		d, err := time.ParseDuration(want)
		if err != nil {
			t.Fatal(err)
		}
		if got := Duration(d); got != want {
			t.Errorf("Duration(%s) = %q, want %q", d, got, want)
		}
	}
}
