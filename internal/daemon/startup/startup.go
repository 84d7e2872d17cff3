// Package startup tells operators, systemd and the log why a daemon cannot start yet.
package startup

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/sys/systemd"
)

// A Waiting serves the control socket in place of a daemon that cannot start yet.
type Waiting struct {
	log        *slog.Logger
	service    systemd.Manager
	keepalived func() []keepalived.Process
	stop       context.CancelFunc
	all        sync.WaitGroup

	mu        sync.Mutex
	status    api.Status
	noCluster bool
}

// New starts to serve the control socket.
func New(s configfile.Settings, log *slog.Logger, service systemd.Manager, listen func(config.Raft, *slog.Logger) (net.Listener, error), beside func() []keepalived.Process) *Waiting {
	r := s.Raft()
	ctx, stop := context.WithCancel(context.Background())
	w := &Waiting{log: log, service: service, keepalived: beside, stop: stop, status: api.Status{
		API: api.Version, Program: s.Program, Node: api.Self{Name: r.NodeID, Started: time.Now().Format(time.RFC3339)},
	}}
	ln, err := listen(r, log)
	if err != nil {
		log.Warn("cannot serve the control socket while waiting to start", "error", err)
		return w
	}
	mux := http.NewServeMux()
	api.Handle(mux, api.PathStatus, func(context.Context, struct{}) (api.Status, error) { return w.now(), nil })
	mux.HandleFunc("/", func(rw http.ResponseWriter, _ *http.Request) {
		api.Answer(rw, nil, state.Refuse(state.CodeNotReady, `the daemon retries by itself; see "raftvip status"`, "this node cannot start yet: %s", w.now().Phase))
	})
	w.all.Go(func() {
		if err := api.Serve(ctx, ln, mux); err != nil {
			log.Warn("cannot serve the control socket while waiting to start", "error", err)
		}
	})
	return w
}

func (w *Waiting) now() api.Status {
	w.mu.Lock()
	st, noCluster := w.status, w.noCluster
	w.mu.Unlock()
	facts := verdict.Facts{NoIdentity: noCluster}
	if noCluster {
		facts.MigrateHint = keepalived.MigrateHint(w.keepalived())
	}
	verdict.Judge(&st, time.Now(), &facts)
	return st
}

// Say publishes the reason for the wait. It logs each reason once. noCluster means that neither
// init nor join has run.
func (w *Waiting) Say(err error, noCluster bool) {
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	w.mu.Lock()
	news := w.status.Phase != text
	w.status.Phase, w.noCluster = text, noCluster
	w.mu.Unlock()
	if news {
		told := []any{"reason", text}
		if hint := api.HintOf(err); hint != "" {
			told = append(told, "hint", hint)
		}
		w.log.Warn("cannot start yet; retrying", told...)
		w.service.Waiting(fmt.Sprintf("cannot start yet: %s", text))
	}
}

// End stops answering. A nil Waiting has nothing to end.
func (w *Waiting) End() {
	if w != nil {
		w.stop()
		w.all.Wait()
	}
}
