package bgp

import (
	"log/slog"
	"testing"
	"time"
)

func TestSessionErrorsAreShortened(t *testing.T) {
	for _, c := range []struct {
		message string
		attrs   []slog.Attr
		want    string
	}{
		{"failed to connect", []slog.Attr{slog.String("Error", "dial tcp 0.0.0.0:0->10.0.0.1:179: connect: connection refused")}, "connection refused"},
		{"failed to connect", []slog.Attr{slog.String("Error", "dial tcp 0.0.0.0:0->10.0.0.1:179: i/o timeout")}, "no answer; check the password and the firewall"},
		{"sent notification", []slog.Attr{slog.Int("Code", 2), slog.Int("Subcode", 2)}, "the neighbor's AS differs from remote_as"},
		{"sent notification", []slog.Attr{slog.Int("Code", 6), slog.Int("Subcode", 4), slog.String("Communicated-Reason", "BFD is down")}, "BFD is down"},
		{"sent notification", []slog.Attr{slog.Int("Code", 6), slog.Int("Subcode", 10)}, "BFD is down"},
		{"Peer Down", []slog.Attr{slog.String("Reason", "hold-timer-expired")}, "hold timer expired"},
		{"Peer Down", []slog.Attr{slog.String("Reason", "notification-sent code 6(cease) subcode 4(administrative reset)")}, ""},
		{"Peer Down", []slog.Attr{slog.String("Reason", "notification-received code 6(cease) subcode 4(administrative reset)")}, "the neighbor ended the session: cease, administrative reset"},
		{"state changed", []slog.Attr{slog.String("reason", "read-failed")}, ""},
	} {
		r := slog.NewRecord(time.Now(), slog.LevelDebug, c.message, 0)
		r.AddAttrs(c.attrs...)
		if got := reason(r); got != c.want {
			t.Errorf("%s %v: %q, not %q", c.message, c.attrs, got, c.want)
		}
	}
}
