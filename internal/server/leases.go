package server

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// leaseResend is how often a lease is sent even without a known change.
const leaseResend = time.Second

// leaseSoon replaces leaseResend on a leader that is not the owner yet, because gaining the lease
// signals no change.
const leaseSoon = 20 * time.Millisecond

// leases streams this node's lease of a group as JSON lines until the client disconnects. It sends
// one immediately, when ownership begins or ends, and three times per lease.
func (srv *Server) leases(w http.ResponseWriter, r *http.Request) {
	t, err := srv.groupByName(r.URL.Query().Get("group"))
	if err != nil {
		api.Answer(w, nil, err)
		return
	}
	srv.leaseStreams.Add(1)
	defer srv.leaseStreams.Add(-1)
	w.Header().Set("Content-Type", "application/jsonl")
	out, flush := json.NewEncoder(w), http.NewResponseController(w)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := srv.Node.Changed()
		standing, view := t.Group.Status(), t.Owner.View()
		known := srv.Node.LastKnownState()
		l := api.Lease{Group: t.Name, Term: standing.Term, Unfenced: known.Tiebreak.Mode.StandsIn() && len(known.Nodes) == 2}
		next := leaseResend
		if left := standing.LeaseUntil - boottime.Now(); left > 0 && standing.Leading && view.Owning && view.Term == standing.Term {
			l.Owner, l.End = true, standing.LeaseUntil.Seconds()
			next = min(next, left/3)
		} else if standing.Leading {
			next = leaseSoon // it is about to own
		}
		if out.Encode(l) != nil || flush.Flush() != nil {
			return // the client has disconnected
		}
		timer.Reset(next)
		select {
		case <-changed:
		case <-timer.C:
		case <-r.Context().Done():
			return
		}
	}
}

// WatchesLeases reports whether a program, such as run-while-owner, follows this node's lease.
func (srv *Server) WatchesLeases() bool { return srv.leaseStreams.Load() > 0 }
