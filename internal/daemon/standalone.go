package daemon

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip/guard"
)

// A daemon without a cluster runs the instances with "vrrp only", and nothing else.

// errNeedsCluster says why a daemon without a cluster does not take a file.
var errNeedsCluster = api.WithHint(errors.New("the file has instances without vrrp only, and this daemon has no cluster"),
	`this change interrupts clients, so plan it: make it on all nodes and run "systemctl stop raftvip" on each; then run "raftvip init --now" on one, and the command that it prints on the others`)

// needsNoCluster reports whether every instance of a file is a plain VRRP router.
func needsNoCluster(c *config.Config) bool {
	return len(c.Instances) > 0 && len(c.Raft.Peers) == 0 && !slices.ContainsFunc(c.Instances, func(in *config.Instance) bool {
		return in.VRRP == nil || in.VRRP.Mode != config.VRRPOnly
	})
}

// openStandalone makes the parts of a daemon without a cluster. There is no lease
// that a guard could enforce; opened as "off" it keeps a second daemon out.
func (d *Daemon) openStandalone() error {
	if err := d.openKernel(string(guard.Off)); err != nil {
		return err
	}
	d.openObservers()
	d.openPlain()
	d.openServer()
	mux := http.NewServeMux()
	api.Handle(mux, api.PathStatus, func(context.Context, struct{}) (api.Status, error) { return d.server.Status.Standalone(), nil })
	api.Handle(mux, api.PathCheck, d.file.Check)
	api.Handle(mux, api.PathReload, d.Reload)
	api.Handle(mux, api.PathHookRun, d.observers.Hooks.RunAgain)
	d.server.DebugRoutes(mux)
	mux.Handle("GET /", d.observers.Page())
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		api.Answer(w, nil, state.Refuse(state.CodeNoLeader, `see "raftvip status"`, "this daemon has no cluster: all its instances are vrrp only"))
	})
	d.socket = mux
	return nil
}

// driveStandalone signals readiness and feeds the watchdog. In a cluster the ownership loops feed it.
func (d *Daemon) driveStandalone(ctx context.Context, ready func()) {
	d.signalReady(ctx, d.plain.Ready, ready)
	beat := time.NewTicker(time.Second)
	defer beat.Stop()
	for {
		d.watch.Beat("")
		select {
		case <-beat.C:
		case <-ctx.Done():
			return
		}
	}
}
