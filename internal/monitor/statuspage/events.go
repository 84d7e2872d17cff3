package statuspage

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

// Snapshot is one event of /events, and what the page shows.
type Snapshot struct {
	Now     time.Time  `json:"now"` // by this node's clock
	Status  api.Status `json:"status"`
	History []api.Move `json:"history"`
	Outages []Outage   `json:"outages,omitempty"`
	// Hints has an entry for each fix in Status.
	Hints map[string]verdict.Hint `json:"hints,omitempty"`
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
	s.follow(w, r, func(out *stream) {
		st := s.Status()
		out.send("message", Snapshot{Now: time.Now(), Status: st, History: s.History(), Outages: s.Outages(), Hints: verdict.Hints(st)})
	})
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
