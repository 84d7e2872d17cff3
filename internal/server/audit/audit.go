// Package audit logs each request that changes something or hands out a secret: who asked, for
// what, and what came of it.
package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// maxKept bounds what is kept of a request and of a refusal, in bytes.
const maxKept = 2048

// An action is a request that is logged.
type action struct {
	name string
	// hidden: the body is not logged, as it has a token or a whole configuration.
	hidden bool
}

var actions = map[string]action{
	api.PathReload:        {name: "reload"},
	api.PathHookRun:       {name: "hook-run"},
	api.PathConfig:        {name: "configure", hidden: true},
	api.PathTransfer:      {name: "transfer"},
	api.PathDrill:         {name: "drill"},
	api.PathDrain:         {name: "drain"},
	api.PathSet:           {name: "set"},
	api.PathTrack:         {name: "service-track"},
	api.PathAcceptClosed:  {name: "service-accept-closed"},
	api.PathVIPAdd:        {name: "vip-add"},
	api.PathVIPDel:        {name: "vip-del"},
	api.PathRemove:        {name: "node-remove"},
	api.PathPromote:       {name: "node-promote"},
	api.PathPeers:         {name: "node-peers"},
	api.PathLeave:         {name: "leave"},
	api.PathToken:         {name: "token-create"},
	api.PathRevoke:        {name: "token-revoke"},
	api.PathRotate:        {name: "secret-rotate"},
	api.PathTiebreakSet:   {name: "tiebreak-set", hidden: true},
	api.PathTiebreakLogin: {name: "tiebreak-login", hidden: true},
	api.PathBackup:        {name: "backup"},
	api.PathRecover:       {name: "recover"},
	api.PathWitnessAdd:    {name: "witness-add", hidden: true},
	api.PathWitnessRemove: {name: "witness-remove"},
}

// Record writes one line of the audit log. err is nil for an action that was carried out, and
// attrs say who asked for what.
func Record(log *slog.Logger, action string, err error, attrs ...any) {
	result := []any{"result", "ok"}
	if err != nil {
		result = []any{"result", "failed", "error", err}
	}
	log.With("action", action).With(attrs...).Info("audit", result...)
}

// Requests records the actions that h is asked for, on the control socket or the node port.
func Requests(log *slog.Logger, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, audited := actions[r.URL.Path]
		if !audited || r.Method != http.MethodPost {
			h.ServeHTTP(w, r)
			return
		}
		attrs := whoAsks(r.Context()) // first: the caller's process may not wait for the answer
		var body head
		r.Body = io.NopCloser(io.TeeReader(r.Body, &body)) // the server closes the original
		answer := &answerWatch{ResponseWriter: w, status: http.StatusOK}
		h.ServeHTTP(answer, r)
		if !a.hidden {
			attrs = append(attrs, "request", display.WithoutQueries(withoutTokens(string(bytes.TrimSpace(body)))))
		}
		Record(log, a.name, answer.err(), attrs...)
	})
}

func whoAsks(ctx context.Context) []any {
	c, local := api.CallerOf(ctx)
	if !local {
		return []any{"member", port.PeerFromContext(ctx)}
	}
	attrs := []any{"user", c.User(), "uid", c.UID, "pid", c.PID}
	// The login UID stays through sudo and su. Without a login it is 2^32-1, which does not parse.
	if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", c.PID)); err == nil {
		if uid, err := strconv.ParseUint(string(b), 10, 31); err == nil {
			attrs = append(attrs, "login", api.Caller{UID: uint32(uid)}.User())
		}
	}
	return attrs
}

// withoutTokens cuts a text off at a join token, which an operator may give in place of its ID.
func withoutTokens(text string) string {
	if before, _, found := strings.Cut(text, "rvt1."); found {
		return before + "[token]"
	}
	return text
}

// A head keeps the beginning of what is written to it.
type head []byte

func (h *head) Write(b []byte) (int, error) {
	*h = append(*h, b[:min(len(b), maxKept-len(*h))]...)
	return len(b), nil
}

// An answerWatch keeps a refusal. It keeps nothing of other answers, which may hold secrets.
type answerWatch struct {
	http.ResponseWriter
	status  int
	refusal head
}

func (w *answerWatch) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *answerWatch) Write(b []byte) (int, error) {
	if w.status != http.StatusOK {
		w.refusal.Write(b)
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap serves http.ResponseController.
func (w *answerWatch) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *answerWatch) err() error {
	if w.status == http.StatusOK {
		return nil
	}
	r := state.Refusal{Message: http.StatusText(w.status)}
	_ = json.Unmarshal(w.refusal, &r) // the status stands for a refusal that cannot be read
	r.Message = withoutTokens(r.Message)
	return &r
}
