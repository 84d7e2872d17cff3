package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// maxBody bounds a request or answer in bytes.
const maxBody = 4 << 20

// maxHeader limits a request's header in bytes. With net/http's default of one megabyte,
// unauthenticated clients of metrics_listen could hold hundreds of MiB.
const maxHeader = 16 << 10

// Paths of the operator's API. The leader executes those under PathLeader; other daemons forward
// them to it.
const (
	PathStatus   = "/v1/status"
	PathHistory  = "/v1/history"
	PathEvents   = "/v1/events"
	PathLease    = "/v1/lease"
	PathVIPs     = "/v1/vips"
	PathReload   = "/v1/reload"
	PathHookRun  = "/v1/hook/run"
	PathCheck    = "/v1/check-config"
	PathLeave    = "/v1/leave"
	PathTokens   = "/v1/tokens"
	PathDrill    = "/v1/drill"
	PathObserve  = "/v1/observe"
	PathOwner    = "/v1/owner"
	PathPlan     = "/v1/recover/plan"
	PathRecover  = "/v1/recover"
	PathBackup   = "/v1/backup"
	PathPeers    = "/v1/peers"
	PathDoctor   = "/v1/doctor"
	PathLeader   = "/v1/leader/"
	PathTransfer = PathLeader + "transfer"
	PathDrain    = PathLeader + "drain"
	PathVIPAdd   = PathLeader + "vip-add"
	PathVIPDel   = PathLeader + "vip-del"
	PathRemove   = PathLeader + "node-remove"
	PathPromote  = PathLeader + "node-promote"
	PathToken    = PathLeader + "token-create"
	PathRevoke   = PathLeader + "token-revoke"
	PathConfig   = PathLeader + "configure"
	PathNote     = PathLeader + "note"
	PathLoss     = PathLeader + "loss"
	PathIndex    = PathLeader + "read-index"
)

// Paths of the announcers, which move addresses by other means than ARP.
const (
	PathAnnounceCheck = "/v1/announce/check"
	PathAnnouncePlan  = "/v1/announce/plan"
)

// Paths for raftvip debug bundle. The form of their answers is not stable.
const (
	PathGoroutines = "/v1/goroutines"
	PathDebugGuard = "/v1/debug/guard"
	PathDebugState = "/v1/debug/state"
)

// Paths of the node port by which raftvip doctor asks the members.
const (
	PathDoctorFacts   = PathDoctor + "/facts"
	PathDoctorTime    = PathDoctor + "/time"
	PathDoctorPayload = PathDoctor + "/payload"
	PathDoctorDial    = PathDoctor + "/dial"
	PathDoctorProbe   = PathDoctor + "/probe"
)

// Handle registers a typed handler for POST requests on the control socket. An unknown field is an
// error, because it would be an option without effect.
func Handle[In, Out any](mux *http.ServeMux, path string, f func(context.Context, In) (Out, error)) {
	register(mux, path, true, f)
}

// HandlePeer is Handle for the node port. It ignores unknown fields, because the peer may run a
// newer version during an upgrade.
func HandlePeer[In, Out any](mux *http.ServeMux, path string, f func(context.Context, In) (Out, error)) {
	register(mux, path, false, f)
}

func register[In, Out any](mux *http.ServeMux, path string, strict bool, f func(context.Context, In) (Out, error)) {
	mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
		if strict {
			d.DisallowUnknownFields()
		}
		if err := d.Decode(&in); err != nil {
			Answer(w, nil, state.Refuse(state.CodeBadRequest, "", "cannot read the request: %s", err))
			return
		}
		var stint wait.Stint
		stint.Begin()
		out, err := f(r.Context(), in)
		stint.GiveWay() // the status of a large site takes as long to encode as to gather
		Answer(w, out, err)
	})
}

// Answer writes a result, or an error as a refusal.
func Answer(w http.ResponseWriter, v any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		var r *state.Refusal
		if !errors.As(err, &r) {
			r = &state.Refusal{Code: "error", Message: err.Error(), Hint: HintOf(err)}
		}
		status := http.StatusConflict
		if Forbidden(err) {
			status = http.StatusForbidden
		}
		w.WriteHeader(status)
		v = r
	}
	json.NewEncoder(w).Encode(v) // a failure means that the caller is gone
}

// Serve answers on a listener until ctx ends. On a control socket h gets only the requests
// that the caller's role permits.
func Serve(ctx context.Context, ln net.Listener, h http.Handler) error {
	if _, control := ln.(*controlListener); control {
		h = authorized(withProgress(h))
	}
	server := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: maxHeader, ConnContext: withCaller}
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(done)
		// Answers under way, such as that of "leave", get a moment to be sent.
		bounded, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		defer cancel()
		if server.Shutdown(bounded) != nil {
			server.Close()
		}
	})
	err := server.Serve(ln)
	if !stop() {
		<-done
	}
	if err != nil && !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve control socket: %w", err)
	}
	return nil
}

// decodeAnswer reads an answer into out, or the refusal it holds.
func decodeAnswer(resp *http.Response, out any) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		var r state.Refusal
		if json.Unmarshal(body, &r) == nil && r.Message != "" {
			display.Value(&r)
			return &r
		}
		return fmt.Errorf("the daemon answered %s", resp.Status)
	}
	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	// The response may hold text from other nodes, so make it safe for a terminal.
	display.Value(out)
	return nil
}
