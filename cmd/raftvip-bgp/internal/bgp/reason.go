package bgp

import (
	"context"
	"log"
	"log/slog"
	"regexp"
	"strings"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

// A tap is the log handler for GoBGP. It passes warnings on, and searches the other records for the
// reason that a session is down, which the library reports nowhere else.
type tap struct {
	sessions *sessions
	log      *log.Logger
	neighbor string // whom records are about, or ""
}

// Enabled implements slog.Handler.
func (*tap) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (t *tap) Handle(_ context.Context, r slog.Record) error {
	if t.neighbor != "" {
		if why := reason(r); why != "" {
			t.sessions.blame(t.neighbor, why)
		}
	}
	if r.Level >= slog.LevelWarn {
		text := "GoBGP: " + r.Message
		if t.neighbor != "" {
			text += " neighbor=" + t.neighbor
		}
		r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
		t.log.Print(text)
	}
	return nil
}

// WithAttrs implements slog.Handler.
func (t *tap) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if a.Key == "Key" {
			return &tap{t.sessions, t.log, a.Value.String()}
		}
	}
	return t
}

// WithGroup implements slog.Handler.
func (t *tap) WithGroup(string) slog.Handler { return t }

// reason extracts from a log record why a neighbor's session is down, or returns "".
func reason(r slog.Record) string {
	attr := make(map[string]slog.Value)
	r.Attrs(func(a slog.Attr) bool { attr[a.Key] = a.Value; return true })
	switch r.Message {
	case "failed to connect":
		// As in "dial tcp 10.0.0.2:0->10.0.0.1:179: connect: connection refused".
		text := attr["Error"].String()
		if text = text[strings.LastIndex(text, ": ")+1:]; text == " i/o timeout" {
			return "no answer; check the password and the firewall"
		}
		return strings.TrimSpace(text)
	case "outgoing connection IO error":
		return "the neighbor closes the connection; is this node a neighbor in its configuration?"
	case "sent notification":
		if why := attr["Communicated-Reason"]; why.Kind() == slog.KindString && why.String() != "" {
			return why.String()
		}
		code, sub := uint8(attr["Code"].Int64()), uint8(attr["Subcode"].Int64())
		switch {
		case code == bgp.BGP_ERROR_OPEN_MESSAGE_ERROR && sub == bgp.BGP_ERROR_SUB_BAD_PEER_AS:
			return "the neighbor's AS differs from remote_as"
		case code == bgp.BGP_ERROR_CEASE && sub == bgp.BGP_ERROR_SUB_BFD_DOWN: // RFC 9384
			return "BFD is down"
		case code == bgp.BGP_ERROR_FSM_ERROR:
			return "the neighbor refuses the session; is local_as the AS that it expects?"
		}
		return "this node ended the session: " + bgp.NewNotificationErrorCode(code, sub).String()
	case "Peer Down":
		why := attr["Reason"].String()
		if m := received.FindStringSubmatch(why); m != nil {
			return "the neighbor ended the session: " + m[1] + ", " + m[2]
		}
		if !strings.HasPrefix(why, "notification-sent") { // said before
			return strings.ReplaceAll(why, "-", " ")
		}
	}
	return ""
}

// received matches the library's text for a notification (RFC 4271 4.5) from a neighbor.
var received = regexp.MustCompile(`^notification-received code \d+\((.*)\) subcode \d+\((.*)\)$`)
