package server

import (
	"context"
	"net/http"
	"runtime/pprof"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip/guard"
)

// DebugRoutes registers what only a debug bundle asks for. The form of the answers may change
// with any version.
func (srv *Server) DebugRoutes(control *http.ServeMux) {
	control.HandleFunc("GET "+api.PathGoroutines, func(w http.ResponseWriter, _ *http.Request) {
		_ = pprof.Lookup("goroutine").WriteTo(w, 1) // a failure means that the caller is gone
	})
	api.Handle(control, api.PathDebugGuard, srv.dumpGuard)
	api.Handle(control, api.PathDebugState, srv.dumpState)
}

// A guardDump is the guard with what its maps hold.
type guardDump struct {
	Now     time.Duration `json:"now_since_boot_ns"`
	Status  guard.Status  `json:"status"`
	Entries []guard.Entry `json:"entries"`
}

// dumpGuard returns nil on a node that has no guard.
func (srv *Server) dumpGuard(context.Context, struct{}) (*guardDump, error) {
	if srv.config.Guard == nil {
		return nil, nil
	}
	entries, err := srv.config.Guard.Entries()
	return &guardDump{boottime.Now(), srv.config.Guard.Status(), entries}, err
}

// dumpState returns the replicated state, nil without a cluster. It names what is copied rather
// than what is left out, so that a later field with a secret cannot slip into a bundle.
func (srv *Server) dumpState(context.Context, struct{}) (*state.State, error) {
	if srv.config.Node == nil {
		return nil, nil
	}
	s := srv.config.Node.LastKnownState()
	return &state.State{
		Format: s.Format, ClusterID: s.ClusterID, Level: s.Level, Version: s.Version, Epoch: s.Epoch, Heartbeat: s.Heartbeat,
		Nodes: s.Nodes, Removed: s.Removed, Instances: s.Instances, Groups: s.Groups, Holders: s.Holders, Lost: s.Lost,
	}, nil
}
