package server

import "github.com/raftvip/raftvip/internal/doctor"

// A problem is a fault that both status and doctor report. It is worded once, and rendered by
// warning for status and by trouble for doctor.
type problem struct {
	// link is the affected interface, or "".
	link string
	// serious means that clients notice, or that two machines serve one address.
	serious bool
	// what says what is wrong, and fix what the operator should do about it.
	what, fix string
}

// warning renders the problem as a line of status.
func (p problem) warning() string { return p.what + "; " + p.fix }

// trouble renders the problem for doctor. The node that runs doctor rejects a report with long
// or unprintable text, so the text is cleaned here.
func (p problem) trouble() doctor.Trouble {
	return doctor.Trouble{Interface: p.link, Serious: p.serious, Seen: doctor.Clean(p.what), Do: doctor.Clean(p.fix)}
}

func asWarnings(problems []problem) (out []string) {
	for _, p := range problems {
		out = append(out, p.warning())
	}
	return out
}

func asTroubles(problems []problem) (out []doctor.Trouble) {
	for _, p := range problems {
		out = append(out, p.trouble())
	}
	return out
}
