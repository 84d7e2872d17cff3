package statuspage

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// Snapshot is one event of /events, and what the page shows.
type Snapshot struct {
	Now     time.Time  `json:"now"` // by this node's clock
	Status  api.Status `json:"status"`
	History []api.Move `json:"history"`
	Outages []Outage   `json:"outages,omitempty"`
	// LastOwned is when this daemon last knew an owner of each group.
	LastOwned map[string]time.Time `json:"last_owned,omitempty"`
	// Lines are the problems and hints that status prints below its first line.
	Lines []Line `json:"lines,omitempty"`
}

// A Line is a verdict.Line as the page shows it.
type Line struct {
	Text    string   `json:"text,omitempty"`
	Hint    hint.Box `json:"hint,omitzero"`
	Warning bool     `json:"warning,omitempty"`
}

func (s *server) snapshot() Snapshot {
	out := Snapshot{Now: time.Now(), Status: s.Status(), Outages: s.Outages.All(), LastOwned: s.Outages.LastOwned()}
	for _, l := range verdict.Lines(out.Status, false) {
		out.Lines = append(out.Lines, Line{l.Text, l.Fix.Box(), l.Warning})
	}
	for _, m := range s.History() {
		out.History = append(out.History, inPlainWords(m))
	}
	for i, g := range out.Status.Groups {
		if g.Takeover != nil {
			out.Status.Groups[i].Takeover = new(inPlainWords(*g.Takeover))
		}
	}
	return out
}

func inPlainWords(m api.Move) api.Move {
	m.Reason, m.Cause = cause.Plain(m.Reason), cause.Plain(m.Cause)
	return m
}

const (
	// maxWatchers bounds the open streams.
	maxWatchers = 64
	// pace is how often a stream looks for a change, so that a storm of changes is no storm of
	// events.
	pace = 120 * time.Millisecond
	// refresh is how often the status is read though no change was signalled: ages go on.
	refresh = time.Second
	// writeWithin is how long a watcher may leave its stream unread.
	writeWithin = 10 * time.Second
)

// A stream is one response of server-sent events (HTML, 9.2). It keeps its first error.
type stream struct {
	w   http.ResponseWriter
	err error
}

func (s *stream) send(event string, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		s.err = err
	}
	s.write(fmt.Sprintf("event: %s\ndata: %s\n\n", event, data))
}

func (s *stream) write(text string) {
	if s.err != nil {
		return
	}
	out := http.NewResponseController(s.w)
	_ = out.SetWriteDeadline(time.Now().Add(writeWithin)) // only a recorder in a test has none
	if _, s.err = fmt.Fprint(s.w, text); s.err == nil {
		s.err = out.Flush()
	}
}

// follow calls send at once, and then whenever the status may have changed, until the watcher is gone.
func (s *server) follow(w http.ResponseWriter, r *http.Request, send func(out *stream)) {
	select {
	case s.watchers <- struct{}{}:
		defer func() { <-s.watchers }()
	default:
		answer(w, http.StatusServiceUnavailable, "too many clients: %d event streams are already open", maxWatchers)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	ticks := time.NewTicker(pace)
	defer ticks.Stop()
	var changed <-chan struct{}
	var read time.Time
	for out := (&stream{w: w}); out.err == nil; {
		stale := time.Since(read) >= refresh
		select {
		case <-changed:
			stale = true
		default:
		}
		if stale {
			changed, read = s.Changed(), time.Now()
			send(out)
		}
		select {
		case <-ticks.C:
		case <-r.Context().Done():
			return
		}
	}
}

// snapshots feeds the page: a Snapshot after each change.
func (s *server) snapshots(w http.ResponseWriter, r *http.Request) {
	s.follow(w, r, func(out *stream) { out.send("message", s.snapshot()) })
}

// owners sends an api.OwnerEvent for each group at once, and then for each change of its owner.
func (s *server) owners(w http.ResponseWriter, r *http.Request) {
	sent := make(map[string]api.OwnerEvent)
	s.follow(w, r, func(out *stream) {
		for _, g := range s.Status().Groups {
			last, ok := sent[g.Name]
			if !ok || last.Owner != g.Owner || last.Unknown != g.Unknown || g.Owner != "" && last.Term != g.Term {
				sent[g.Name] = api.OwnerEvent{At: time.Now(), Group: g.Name, Owner: g.Owner, Unknown: g.Unknown, Term: g.Term, Why: g.Why}
				out.send("owner", sent[g.Name])
			}
		}
		out.write(":\n\n") // a comment, by which the watcher distinguishes a quiet cluster from a frozen daemon
	})
}
