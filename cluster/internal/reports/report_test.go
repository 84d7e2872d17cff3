package reports

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
)

func TestInvalidMemberReportIsRefused(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*Report)
		want   string // "" for none
	}{
		{"plain", func(r *Report) {}, ""},
		{"guard lifetime", func(r *Report) { r.MinHeartbeat = 6667 * time.Millisecond }, ""},
		{"a year", func(r *Report) { r.MinHeartbeat = 365 * 24 * time.Hour }, "min_heartbeat"},
		{"negative", func(r *Report) { r.MinHeartbeat = -1 }, "min_heartbeat"},
		{"4 MB of health", func(r *Report) { r.Health = json.RawMessage(strings.Repeat(" ", 4<<20)) }, "health report of 4194304 bytes"},
		{"last entry", func(r *Report) { r.Applied = 1<<64 - 1 }, "entry"},
		{"no port", func(r *Report) { r.Address = "lb1" }, "HOST:PORT"},
		{"a line in the address", func(r *Report) { r.Address = "lb1\nx:7" }, "address"},
	} {
		r := Report{NodeID: "a", Address: "10.0.0.1:7355", Run: identity.Incarnation{Boot: identity.NewBoot()}}
		tt.change(&r)
		err := Check(r)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
}

// Followers read the leader's answer up to MaxBody: a longer one tells them nothing.
func TestReplyWithLargeHealthReportsStaysWithinTheLimit(t *testing.T) {
	var reports []Seen
	for range 20 {
		reports = append(reports, Seen{Report: Report{Health: json.RawMessage(`"` + strings.Repeat("x", maxHealth-2) + `"`)}})
	}
	reports = append(reports, Seen{Report: Report{NodeID: "small", Health: json.RawMessage(`"y"`)}})
	b, err := json.Marshal(reportAnswer{Reports: boundHealth(reports)})
	if err != nil || len(b) > port.MaxBody/2 || !strings.Contains(string(b), `"y"`) {
		t.Errorf("answer of %d bytes: %v", len(b), err)
	}
}
