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
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// A reloadPlan is what a reload would do. Making one changes nothing.
type reloadPlan struct {
	configfile.Reading
	before *config.Config
	force  bool
	// external has the certificates that the file names.
	external *pki.External
	// shared is true if the file has a part for the cluster, and changes are what that part changes there.
	shared  bool
	changes []string
	// doubt says why the comparison with the cluster may be out of date, or is "".
	doubt string
	// idle names the parts of the file that will have no effect for now.
	idle []string
	// stint separates the steps, each of which reads thousands of addresses on a large site.
	stint wait.Stint
}

// Reload reads the file again, and applies all of it or nothing. Cluster-wide settings apply when
// the leader has accepted them, and the node's own settings apply at the same time.
func (d *Daemon) Reload(ctx context.Context, in api.ReloadRequest) (api.ReloadResult, error) {
	d.reloading.Lock()
	defer d.reloading.Unlock()
	if returns := in.Stage == config.StageExpect || in.Stage == config.StageLeft; returns && !in.DryRun {
		return api.ReloadResult{}, d.giveBack(ctx, in.Stage)
	}
	if in.DryRun {
		plan, err := d.planHere(ctx, in)
		if err == nil {
			err = d.planInCluster(ctx, plan, true)
		}
		return d.resultOf(plan, err)
	}
	d.env.Service.Reloading()
	defer d.env.Service.Ready()
	plan, err := d.planHere(ctx, in)
	if err == nil {
		err = d.apply(ctx, plan)
		if err != nil && in.Stage == "" && mayPassLater(err) {
			d.file.Defer(plan.Reading)
			err = deferred(err, in.Force)
		}
	}
	if err != nil {
		d.file.Refuse(err)
		d.log.Error("reload changed nothing", "file", plan.Path, "error", err)
		return d.resultOf(plan, err)
	}
	return d.reloaded(plan), nil
}

// reloaded logs and describes a plan that is in force.
func (d *Daemon) reloaded(plan *reloadPlan) api.ReloadResult {
	plan.stint.GiveWay()
	result, _ := d.resultOf(plan, nil)
	d.log.Info("reloaded", "file", plan.Path, "changes", strings.Join(result.Here, "; "), "cluster_changes", strings.Join(result.Changes, "; "))
	for _, w := range slices.Concat(d.delays(plan), plan.Pending.Lines()) { // an operator who sent SIGHUP sees only the log
		d.log.Warn("configuration", "reason", w)
	}
	return result
}

// planHere reads the file and runs the checks that need no leader. The plan is never nil.
func (d *Daemon) planHere(ctx context.Context, in api.ReloadRequest) (p *reloadPlan, err error) {
	p = &reloadPlan{before: d.file.Config(), force: in.Force}
	p.stint.Begin()
	if p.Reading, err = d.read(in.Stage); err != nil {
		return p, err
	}
	if d.node == nil && !needsNoCluster(p.Config) {
		return p, errNeedsCluster
	}
	// A node that has just started, or was cut off, could otherwise find nothing to change. A failure
	// is only a warning, because priorities and checks must be changeable without a quorum.
	if d.node != nil && p.Path != "" {
		if err := d.server.Forward.CatchUp(ctx); err != nil {
			p.doubt = fmt.Sprintf("no change was proposed to the cluster, because this node's state may be out of date: %s", err)
		}
		p.shared = d.node.LastKnownState().Founded()
	}
	if p.shared && p.doubt == "" {
		p.idle = append(d.server.Transfers.PinWarnings(ctx, p.Config), unattached(d.node.LastKnownState(), p.Config)...)
	}
	p.stint.GiveWay()
	if err := d.server.Addresses.RefuseUnfit(p.Config, in.Force); err != nil || d.node == nil {
		return p, err
	}
	if p.external, err = preflight.LoadTLS(p.Config.Raft.TLS, d.node.Self().Name); err != nil || in.Force {
		return p, err
	}
	return p, d.node.TryExternal(ctx, p.external)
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

// planInCluster finds the removals that must wait for other nodes. It runs the leader's checks if
// the leader will not be asked: in a dry run, and while a removal is pending.
func (d *Daemon) planInCluster(ctx context.Context, p *reloadPlan, dryRun bool) error {
	if !p.shared {
		return nil
	}
	p.stint.GiveWay()
	defer p.stint.GiveWay()
	s := d.node.LastKnownState()
	request, err := d.file.Request(s, p.Config, p.force)
	if request == nil || err != nil {
		return err
	}
	if p.Pending, err = d.server.Addresses.Pending(ctx, *request); err != nil {
		return err
	}
	if p.Pending != nil {
		_, _, err = d.server.Addresses.Vet(ctx, s, *request)
	} else if dryRun {
		_, p.changes, err = d.server.Addresses.Vet(ctx, s, *request)
	}
	return err
}

// apply puts a plan in force.
func (d *Daemon) apply(ctx context.Context, p *reloadPlan) (err error) {
	if d.node == nil {
		d.file.Apply(p.Reading)
		return nil
	}
	// A node that is cut off for its certificate needs the renewed one to reach a leader. New content
	// of the same files is therefore the one change that applies even if the reload fails.
	if p.Config.Raft.TLS == p.before.Raft.TLS {
		d.node.SetExternal(p.external)
	}
	if err := d.planInCluster(ctx, p, false); err != nil {
		return err
	}
	if !p.shared || p.Pending != nil {
		d.file.Apply(p.Reading)
	} else if p.changes, err = d.file.Propose(ctx, d.server.Addresses, p.Reading, p.force); err != nil {
		return err
	}
	d.node.SetExternal(p.external)
	return nil
}

// resultOf describes a plan for the operator.
func (d *Daemon) resultOf(p *reloadPlan, err error) (api.ReloadResult, error) {
	if err != nil {
		return api.ReloadResult{File: p.Path}, err
	}
	return api.ReloadResult{
		File: p.Path, Here: config.Changes(p.before, p.Config), Changes: p.changes, Pending: p.Pending.Lines(), Hint: p.Pending.Hint(),
		Warnings: slices.Concat(p.Warnings(), d.delays(p)),
	}, nil
}

// delays lists the parts of a plan that do not take effect at once.
func (d *Daemon) delays(p *reloadPlan) (lines []string) {
	for _, a := range p.Config.Absent {
		lines = append(lines, a.String())
	}
	lines = slices.Concat(lines, config.NeedRestart(d.initial, p.Config.Raft), p.idle)
	if p.doubt != "" && len(p.changes) == 0 { // otherwise the leader has judged the file
		lines = append(lines, p.doubt)
	}
	return lines
}

// unattached warns if the file attaches to an instance that the cluster does not have.
func unattached(s *state.State, file *config.Config) []string {
	exists := slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return in.Name == config.DefaultInstance })
	if exists || !slices.ContainsFunc(file.Instances, (*config.Instance).Attaches) {
		return nil
	}
	return []string{"vrrp_instance default has no address yet, so its hooks do not run; add one with: raftvip vip add ADDRESS"}
}
