package status

import (
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// Leases tells programs on this machine how long this node may own.
type Leases struct {
	Node view.Node
	View *view.View

	streams atomic.Int64 // the running calls of Stream
}

// leaseResend is how often a lease is sent even without a known change.
const leaseResend = time.Second

// leaseSoon replaces leaseResend on a leader that is not the owner yet, because gaining the lease
// signals no change.
const leaseSoon = 20 * time.Millisecond

// Stream streams this node's lease of a group as JSON lines until the client disconnects. It sends
// one immediately, when ownership begins or ends, and three times per lease.
func (ls *Leases) Stream(w http.ResponseWriter, r *http.Request) {
	t, err := ls.View.GroupByName(r.URL.Query().Get("group"))
	if err != nil {
		api.Answer(w, nil, err)
		return
	}
	ls.streams.Add(1)
	defer ls.streams.Add(-1)
	w.Header().Set("Content-Type", "application/jsonl")
	out, flush := json.NewEncoder(w), http.NewResponseController(w)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := ls.Node.Changed()
		standing, view := t.Raft.Status(), t.Owner.View()
		known := ls.Node.LastKnownState()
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

// Watched reports whether a program, such as run-while-owner, follows this node's lease.
func (ls *Leases) Watched() bool { return ls.streams.Load() > 0 }
