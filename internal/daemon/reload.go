package daemon

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/server"
)

// Reload reads the file again, and applies all of it or nothing. Cluster-wide settings apply when
// the leader has accepted them, and the node's own settings apply at the same time.
func (d *Daemon) Reload(ctx context.Context, in api.ReloadRequest) (api.ReloadResult, error) {
	d.reloading.Lock()
	defer d.reloading.Unlock()
	if !in.DryRun {
		d.env.Service.Reloading()
		defer d.env.Service.Ready()
	}
	before := d.file.Config()
	read, err := d.read(in.Stage)
	result := api.ReloadResult{File: read.Path}
	var doubts []string
	if err == nil {
		doubts = d.catchUp(ctx, read)
		result.Changes, result.Pending, err = d.take(ctx, read, in)
	}
	if err != nil {
		if !in.DryRun {
			d.file.Refuse(err)
			d.wake()
			d.log.Error("reload changed nothing", "file", read.Path, "error", err)
		}
		return api.ReloadResult{File: read.Path}, err
	}
	d.wake()
	result.Here = config.Changes(before, read.Config)
	waits := slices.Concat(lacking(read.Config), config.NeedRestart(d.initial, read.Config.Raft))
	if len(result.Changes) == 0 { // else the leader has judged the file
		waits = append(waits, doubts...)
	}
	result.Warnings = slices.Concat(read.Warnings(), waits)
	if in.DryRun {
		return result, nil
	}
	d.log.Info("reloaded", "file", read.Path, "changes", strings.Join(result.Here, "; "), "cluster_changes", strings.Join(result.Changes, "; "))
	for _, w := range slices.Concat(waits, result.Pending) { // an operator who sent SIGHUP sees only the log
		d.log.Warn("configuration", "reason", w)
	}
	return result, nil
}

// catchUp brings this node's state up to date before a file is compared with it. Otherwise a node
// that has just started, or was cut off, could find nothing to change. A failure is only a warning,
// because priorities and checks must be changeable without a quorum.
func (d *Daemon) catchUp(ctx context.Context, r configfile.Reading) []string {
	if d.node == nil || r.Path == "" {
		return nil
	}
	if err := d.server.CatchUp(ctx); err != nil {
		return []string{fmt.Sprintf("no change was proposed to the cluster, because this node's state may be out of date: %s", err)}
	}
	return nil
}

// read reads the file, or the configuration in force at another stage of a migration.
func (d *Daemon) read(stage config.Stage) (configfile.Reading, error) {
	switch {
	case stage == "":
		return d.file.Read()
	case !configfile.Migrated(d.file.Config()), stage != config.StageDone && !stage.SpeaksVRRP():
		return configfile.Reading{}, state.Refuse(state.CodeBadRequest, "", "this node has no migration with a stage %.40q", stage)
	}
	return d.file.Staged(stage)
}

// take applies a configuration. It returns the changes that it made to the cluster, or the reasons
// for which they are pending.
func (d *Daemon) take(ctx context.Context, r configfile.Reading, in api.ReloadRequest) (changes, pending []string, err error) {
	if d.node == nil && !needsNoCluster(r.Config) {
		return nil, nil, errNeedsCluster
	}
	if err := d.server.RefuseUnfit(r.Config, in.Force); err != nil {
		return nil, nil, err
	}
	if d.node == nil {
		if !in.DryRun {
			d.file.Take(r)
		}
		return nil, nil, nil
	}
	external, err := server.LoadTLS(r.Config.Raft.TLS, d.node.Self().Name)
	if err == nil && !in.Force {
		err = d.node.TryExternal(ctx, external)
	}
	if err != nil {
		return nil, nil, err
	}
	// A node that is cut off for its certificate needs the renewed one to reach a leader, so new
	// content of the same files does not wait for one.
	if r.Config.Raft.TLS == d.file.Config().Raft.TLS && !in.DryRun {
		d.node.SetExternal(external)
	}
	proposes := r.Path != "" && d.node.Known().Founded()
	if proposes {
		changes, r.Pending, err = d.preview(ctx, r.Config, in)
	}
	if err != nil || in.DryRun {
		return changes, r.Pending, err
	}
	if !proposes || len(r.Pending) > 0 {
		d.file.Take(r)
	} else if changes, err = d.file.Propose(ctx, d.server, r, in.Force); err != nil {
		return nil, nil, err
	}
	d.node.SetExternal(external)
	return changes, r.Pending, nil
}

// preview finds pending removals, and runs the leader's checks if the leader will not be asked.
func (d *Daemon) preview(ctx context.Context, c *config.Config, in api.ReloadRequest) (changes, pending []string, err error) {
	s := d.node.Known()
	request, err := d.file.Request(s, c, in.Force)
	if request == nil || err != nil {
		return nil, nil, err
	}
	if pending = d.server.Pending(ctx, *request); len(pending) > 0 {
		_, _, err = d.server.Vet(ctx, s, *request)
	} else if in.DryRun {
		_, changes, err = d.server.Vet(ctx, s, *request)
	}
	return changes, pending, err
}

// inForce notifies every part that depends on the file that the file has changed.
func (d *Daemon) inForce(c *config.Config) {
	d.checks.Reload(c)
	d.observers.Look()
	d.connections.Look()
	d.wake()
	if d.member != nil {
		d.member.Address.Look()
		d.tiebreak.Reloaded()
	}
}

// lacking lists what the file names and this machine does not have.
func lacking(c *config.Config) (lines []string) {
	for _, a := range c.Absent {
		lines = append(lines, a.String())
	}
	return lines
}
