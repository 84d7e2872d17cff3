package daemon

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/sys/systemd"
)

// Reload reads the file again, and puts all of it in force or nothing: what is the cluster's at
// the instant at which the leader has taken it, the rest with it.
func (d *Daemon) Reload(ctx context.Context, force bool) (api.ReloadResult, error) {
	d.reloading.Lock()
	defer d.reloading.Unlock()
	systemd.Reloading()
	defer systemd.Ready()
	before := d.file.Config()
	read, err := d.file.Read()
	result := api.ReloadResult{File: read.Path}
	var doubts []string
	if err == nil {
		doubts = d.catchUp(ctx, read)
		result.Changes, err = d.take(ctx, read, force)
	}
	if err != nil {
		d.file.Refuse(err)
		d.look()
		d.log.Error("reload changed nothing", "file", read.Path, "error", err)
		return api.ReloadResult{File: read.Path}, err
	}
	d.look()
	result.Here = config.Changes(before, read.Config)
	waits := slices.Concat(lacking(read.Config), needStart(d.begun, read.Config.Raft))
	if len(result.Changes) == 0 { // else the leader has judged the file
		waits = append(waits, doubts...)
	}
	result.Warnings = slices.Concat(d.file.Status().Warnings, waits)
	d.log.Info("reloaded", "file", read.Path, "changes", strings.Join(result.Here, "; "), "cluster_changes", strings.Join(result.Changes, "; "))
	for _, w := range waits { // who sent SIGHUP has only the log
		d.log.Warn("configuration", "reason", w)
	}
	return result, nil
}

// catchUp has a file compared with the cluster as it is now: a node that has just started, or
// was cut off, would else find nothing to change. It returns a warning if that cannot be had,
// as priorities and checks must be changeable without a quorum.
func (d *Daemon) catchUp(ctx context.Context, r configfile.Reading) []string {
	if d.node == nil || r.Path == "" {
		return nil
	}
	if err := d.server.CatchUp(ctx); err != nil {
		return []string{fmt.Sprintf("nothing was proposed to the cluster, whose newest state this node may not have: %s", err)}
	}
	return nil
}

// take puts a configuration in force, or says why not. It returns what has changed in the
// cluster.
func (d *Daemon) take(ctx context.Context, r configfile.Reading, force bool) ([]string, error) {
	if d.node == nil && !needsNoCluster(r.Config) {
		return nil, errNeedsCluster
	}
	if err := d.server.RefuseUnfit(r.Config, force); err != nil {
		return nil, err
	}
	if d.node == nil {
		d.file.Take(r)
		return nil, nil
	}
	external, err := server.LoadTLS(r.Config.Raft.TLS, d.node.Self().Name)
	if err == nil && !force {
		err = d.node.TryExternal(ctx, external)
	}
	if err != nil {
		return nil, err
	}
	// A node that is cut off for its certificate needs the renewed one to reach a leader, so new
	// content of the same files does not wait for one.
	if r.Config.Raft.TLS == d.file.Config().Raft.TLS {
		d.node.SetExternal(external)
	}
	var changes []string
	if r.Path == "" || !d.node.Known().Founded() {
		d.file.Take(r)
	} else if changes, err = d.file.Propose(ctx, d.server, r, force); err != nil {
		return nil, err
	}
	d.node.SetExternal(external)
	return changes, nil
}

// inForce has everything that goes by the file look at a new one.
func (d *Daemon) inForce(c *config.Config) {
	d.checks.Reload(c)
	d.observers.Look()
	d.look()
	if d.reached != nil {
		d.reached.Look()
	}
}

// lacking says what this machine does not have of what the file names.
func lacking(c *config.Config) (lines []string) {
	for _, a := range c.Absent {
		lines = append(lines, a.String())
	}
	return lines
}

// needStart lists the settings of the raft block that differ from those that this
// daemon began with: a reload does not change them.
func needStart(begun, now config.Raft) (lines []string) {
	for _, s := range []struct{ name, begun, now string }{
		{"listen", begun.Listen, now.Listen}, {"peers", strings.Join(begun.Peers, " "), strings.Join(now.Peers, " ")},
		{"guard", begun.Guard, now.Guard}, {"guard_pin_dir", begun.GuardPinDir, now.GuardPinDir},
		{"socket_group", begun.SocketGroup, now.SocketGroup}, {"socket_read_all", fmt.Sprint(begun.SocketReadAll), fmt.Sprint(now.SocketReadAll)},
		{"data_dir", begun.DataDir, now.DataDir}, {"socket", begun.Socket, now.Socket},
		{"secret_file", begun.SecretFile, now.SecretFile}, {"metrics_listen", begun.MetricsListen, now.MetricsListen},
	} {
		if s.begun != s.now {
			lines = append(lines, fmt.Sprintf("%s: %q takes effect when the daemon is started again; now it is %q", s.name, s.now, s.begun))
		}
	}
	return lines
}
