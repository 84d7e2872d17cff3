package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/wait"
)

// Undo takes this machine out of the cluster, and brings keepalived back.
func (m *Migration) Undo(ctx context.Context) error {
	begun, err := m.resume()
	switch {
	case err != nil && !(begun && m.Force):
		return err
	case !begun:
		return fmt.Errorf("there is no migration to undo: %s does not exist", configfile.MigratedPath)
	}
	fmt.Fprintf(m.Out, "raftvip will hand over, stop and be disabled. %s will run %s again.\n", m.old.Unit, m.old.File)
	if m.DryRun {
		fmt.Fprintln(m.Out, "dry run; nothing was changed")
		return nil
	}
	return m.goBack(ctx, m.Force)
}

// goBack hands over unless forced, and restores keepalived.
func (m *Migration) goBack(ctx context.Context, force bool) error {
	if !force {
		if err := m.withdraw(ctx); err != nil {
			return state.Refuse(state.CodeSilences, `fix that, or run "raftvip migrate --undo --force" on every machine; until then two may answer`,
				"cannot hand over: %s", err)
		}
	}
	return m.restore(ctx)
}

// withdraw leaves the addresses with another machine that speaks VRRP.
func (m *Migration) withdraw(ctx context.Context) error {
	st, err := m.status(ctx)
	if err != nil {
		// There is nothing to hand over before the swap, or after an undo that failed halfway.
		if own, _ := m.property(ctx, ownUnit, "UnitFileState"); !m.retired() && (m.oldSpeaksVRRP() || own == "disabled") {
			fmt.Fprintln(m.Out, "raftvip does not run here. If another machine still lists this one as a member, run raftvip node remove there.")
			return nil
		}
		if stillJoins(st) {
			fmt.Fprintln(m.Out, "This node has never entered the cluster. Run raftvip node remove for it on the other machine.")
			return nil
		}
		return err
	}
	theirs, diags := config.Load(m.old.File, config.Options{})
	if theirs == nil {
		return &configfile.ConfigError{Diagnostics: diags}
	}
	filed := placement.FileAddresses(theirs)
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			if !slices.Contains(filed, a.Prefix.Addr()) {
				return fmt.Errorf("keepalived would not serve %s, which is not in %s", a.Prefix.Addr(), m.old.File)
			}
		}
	}
	if len(others(st)) == 0 {
		return m.handBack(ctx, st)
	}
	if len(st.VRRP) == 0 {
		if err := m.turnVRRPOn(ctx); err != nil {
			return err
		}
	}
	if err := m.awaitStatus(ctx, "another node can take over with VRRP", hearsMaster, succeeded); err != nil {
		return err
	}
	barred := barredOn(m.file, others(st))
	m.tell(pauseNotices(barred, others(st)[0].Name)...)
	m.step("leaving the cluster")
	if err := m.Call(ctx, api.PathLeave, api.LeaveRequest{Force: len(barred) > 0}, new(api.Done)); err != nil {
		return err
	}
	fmt.Fprintf(m.Out, "%s still runs raftvip, and speaks VRRP. Run raftvip migrate --undo there next.\n", others(st)[0].Name)
	return nil
}

// stillJoins reports whether a daemon runs, and has not entered the cluster that it is migrating to. That cluster still speaks VRRP.
// A daemon that waits to start, or has been removed, knows nothing of its cluster.
func stillJoins(st api.Status) bool {
	looksForCluster := st.Phase != "" && st.Cluster.ID != "" && st.Removal == ""
	return looksForCluster && st.Config.Migrating && self(st).Role != "voter"
}

// turnVRRPOn makes the cluster speak VRRP. The addresses stay where they are.
func (m *Migration) turnVRRPOn(ctx context.Context) error {
	m.step("turning VRRP on")
	if err := m.stage(ctx, config.StageBeside); err != nil {
		return err
	}
	// The next owner continues without a gap only if it has heard this one advertise.
	var longest time.Duration
	for _, in := range m.file.Instances {
		longest = max(longest, in.AdvertInt)
	}
	return wait.Sleep(ctx, 2*longest)
}

// handBack lets the other machine's keepalived preempt the last node. With nopreempt it never
// does, and takes over only when raftvip stops.
func (m *Migration) handBack(ctx context.Context, st api.Status) error {
	vacated := func() error { return m.vacated(m.selected) }
	here, _, err := m.locate()
	if err != nil {
		return err
	}
	m.tell(pauseNotices(slices.DeleteFunc(here, func(in *config.Instance) bool { return !m.selected(in) }), "the other machine")...)
	if vacated() == nil {
		return nil
	}
	if len(st.VRRP) > 0 && !slices.ContainsFunc(m.file.Instances, func(in *config.Instance) bool { return in.NoPreempt }) {
		if err := m.stage(ctx, config.StageHandBack); err != nil {
			return err
		}
		if m.await(ctx, "keepalived has taken over the addresses", vacated) == nil {
			return nil
		}
	}
	fmt.Fprintln(m.Progress, "warning: no keepalived preempts this node, so the addresses move by a VRRP failover")
	return nil
}

// restore stops raftvip, starts keepalived as it was, and removes what migrate wrote. The record
// goes last, so that an interrupted run can be repeated.
func (m *Migration) restore(ctx context.Context) error {
	s, dataDir := m.old, m.Host.Path(configfile.Settings{ConfigPath: m.confPath()}.Raft().DataDir)
	start := "restart" // it may run with --check
	if m.oldSpeaksVRRP() && !m.retired() {
		start = "start" // it may be the master
	}
	const again = `fix that, and run "raftvip migrate --undo --force" on this machine`
	m.step("stopping raftvip")
	if err := m.systemctl(ctx, "disable", "--now", ownUnit); err != nil {
		return api.WithHint(err, again)
	}
	// Anything but the link in the place of an alias is not ours.
	if target, _ := os.Readlink(m.override()); !s.Alias || filepath.Base(target) == ownUnit {
		if err := ignoreMissing(os.Remove(m.override())); err != nil {
			return api.WithHint(err, again)
		}
	}
	m.step("starting %s", s.Unit)
	commands := [][]string{{"daemon-reload"}, {start, s.Unit}}
	if s.Enabled {
		commands = append(commands, []string{"enable", s.Unit})
	}
	for _, args := range commands {
		if err := m.systemctl(ctx, args...); err != nil {
			return api.WithHint(err, again)
		}
	}
	for _, unit := range s.Dependents {
		m.step("starting %s", unit)
		if err := m.systemctl(ctx, "start", unit); err != nil { // it may have been uninstalled since
			fmt.Fprintf(m.Progress, "warning: %s\n", err)
		}
	}
	kept, err := putAside(dataDir)
	if err := errors.Join(err, m.syncUnits(), os.Remove(m.confPath()), atomicfile.SyncDir(filepath.Dir(m.confPath()))); err != nil {
		return fmt.Errorf("%s runs again, but cleaning up failed: %w", s.Unit, err)
	}
	fmt.Fprintf(m.Out, "%s runs again. raftvip's data is in %s, and can be deleted.\n", s.Unit, kept)
	return nil
}

// putAside moves raftvip's data away, and returns where it is. The files of other programs stay.
func putAside(dir string) (kept string, err error) {
	name := "undone-" + time.Now().UTC().Format("20060102-150405")
	_, foreign, err := datafiles.List(dir)
	if kept = dir + "." + name; err != nil {
		return kept, ignoreMissing(err)
	}
	if len(foreign) == 0 {
		return kept, os.Rename(dir, kept)
	}
	kept = filepath.Join(dir, name)
	return kept, datafiles.Move(dir, kept)
}
