// Package statuspage serves a read-only view of a node: the status page, the same data as JSON and
// as server-sent events, and health endpoints for load balancers and monitoring. It reads this
// node's latest state and never queries another node.
package statuspage

import (
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

//go:embed static
var static embed.FS

// A Source is what is shown.
type Source struct {
	// Status is what the node knows without asking others, History that of all groups.
	Status  func() api.Status
	History func() []api.Move
	// Outages are those that the history lacks.
	Outages *Outages
	// Changed is closed when something has changed.
	Changed func() <-chan struct{}
	// Alive says why the daemon does not do its work, or is nil.
	Alive func() error
	// Metrics answers scrapes.
	Metrics http.Handler
}

type server struct {
	Source
	watchers chan struct{}
}

// Handler serves everything; it never changes anything.
func Handler(s Source) http.Handler {
	srv := &server{Source: s, watchers: make(chan struct{}, maxWatchers)}
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic("page: " + err.Error()) // it is built in
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(files))
	mux.Handle("GET /metrics", s.Metrics)
	mux.HandleFunc("GET /v1/status", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.Status()) })
	mux.HandleFunc("GET /v1/history", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.History()) })
	mux.HandleFunc("GET /events", srv.snapshots)
	mux.HandleFunc("GET "+api.PathEvents, srv.owners)
	mux.HandleFunc("GET /healthz", srv.health)
	mux.HandleFunc("GET /readyz", srv.ready)
	mux.HandleFunc("GET /owner/{group}", srv.owner)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		mux.ServeHTTP(w, r)
	})
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(v) // a failure means that the caller is gone
}

func answer(w http.ResponseWriter, code int, format string, args ...any) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	fmt.Fprintf(w, format+"\n", args...)
}

// health is for a supervisor that restarts a hung daemon.
func (s *server) health(w http.ResponseWriter, _ *http.Request) {
	if err := s.Alive(); err != nil {
		answer(w, http.StatusServiceUnavailable, "%v", err)
		return
	}
	answer(w, http.StatusOK, "ok")
}

// ready reports whether the node takes part in its cluster.
func (s *server) ready(w http.ResponseWriter, _ *http.Request) {
	switch st := s.Status(); {
	case st.Standalone:
		answer(w, http.StatusOK, "ok: every instance is vrrp only")
	case st.Phase != "":
		answer(w, http.StatusServiceUnavailable, "not in the cluster yet: %s", st.Phase)
	case st.Cluster.Leader == "":
		answer(w, http.StatusServiceUnavailable, "no leader")
	default:
		answer(w, http.StatusOK, "ok: %s leads", st.Cluster.Leader)
	}
}

// owner is 200 on the owner of a group alone. Nothing guards this answer in the kernel:
// it is for monitoring, not for a load balancer's check.
func (s *server) owner(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("group")
	for _, g := range s.Status().Groups {
		switch {
		case g.Name != name:
		case g.State == "owner" && g.LeaseRemaining > 0:
			answer(w, http.StatusOK, "owner in term %d", g.Term)
			return
		default:
			answer(w, http.StatusServiceUnavailable, "not the owner: %s", g.Why)
			return
		}
	}
	answer(w, http.StatusNotFound, "no group %q", name)
}

// maxOutages bounds the record; the oldest are dropped.
const maxOutages = 64

// An Outage is a period in which an address did not answer although no owner was lost. The
// replicated history has only changes of owner and the outages of services.
type Outage struct {
	From time.Time `json:"from"`
	// Until is zero while the outage lasts.
	Until time.Time `json:"until,omitzero"`
	// Removed is the address that was not in the cluster's list, or invalid for another cause.
	Removed netip.Addr `json:"removed,omitzero"`
	Reason  string     `json:"reason"`
}

// Outages records what this daemon has seen since its start. The zero value is ready for use.
type Outages struct {
	mu     sync.Mutex
	listed map[netip.Addr]bool
	all    []Outage
	owned  map[string]time.Time // by group
}

// Note compares a status with the previous one.
func (o *Outages) Note(st api.Status, now time.Time) {
	listed, owned := make(map[netip.Addr]bool), true
	for _, g := range st.Groups {
		owned = owned && (g.Owner != "" || !g.NeedsOwner())
		for _, a := range g.Addresses {
			listed[a.Prefix.Addr()] = true
		}
	}
	inHistory := len(st.Problems) > 0 && verdict.ServiceOutage(st.Problems[0])
	failing, recorded := owned && st.Health.State == api.Outage && !inHistory, false

	o.mu.Lock()
	defer o.mu.Unlock()
	o.noteOwners(st.Groups, now)
	for i, one := range o.all {
		switch {
		case !one.Until.IsZero():
		case listed[one.Removed], !one.Removed.IsValid() && !failing:
			o.all[i].Until = now
		case !one.Removed.IsValid():
			recorded = true
		}
	}
	if failing && !recorded {
		o.all = append(o.all, Outage{From: now, Reason: st.Health.Reason})
	}
	maps.DeleteFunc(o.listed, func(a netip.Addr, _ bool) bool { return listed[a] })
	for _, a := range slices.SortedFunc(maps.Keys(o.listed), netip.Addr.Compare) {
		o.all = append(o.all, Outage{From: now, Removed: a, Reason: fmt.Sprintf("%s was removed from the cluster", a)})
	}
	o.listed, o.all = listed, slices.Delete(o.all, 0, max(len(o.all)-maxOutages, 0))
}

// All returns the outages, oldest first.
func (o *Outages) All() []Outage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.all)
}

func (o *Outages) noteOwners(groups []api.Group, now time.Time) {
	before := o.owned
	o.owned = make(map[string]time.Time)
	for _, g := range groups {
		if g.Owner != "" {
			o.owned[g.Name] = now
		} else if at, known := before[g.Name]; known {
			o.owned[g.Name] = at
		}
	}
}

// LastOwned returns when each group last had a known owner. The history cannot say that until the group has the next one.
func (o *Outages) LastOwned() map[string]time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.owned)
}
