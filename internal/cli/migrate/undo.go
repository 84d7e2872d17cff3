package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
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
	m.undoes = true
	if m.Force {
		return m.undoByMove(ctx, "--force stops raftvip at once", nil)
	}
	st, err := m.status(ctx)
	if err != nil {
		return m.undoByMove(ctx, "", nil)
	}
	isPassive := st.Config.Passive
	if !isPassive {
		reloaded, whyReloaded, err := m.hookAtReload(ctx)
		if err != nil {
			return err
		}
		if why := cmp.Or(m.whyUndoMoves(st), whyReloaded); why != "" {
			return m.undoByMove(ctx, why, reloaded)
		}
	}
	fmt.Fprintf(m.Out, "%s will run %s again, and continue in raftvip's state: no address moves, and no hook runs.\n", m.old.Unit, m.old.File)
	for _, link := range m.bareLinks() {
		m.tell(notice{loss: fmt.Sprintf("a starting keepalived deletes the only IPv4 addresses of %s for an instant; on the master, that ends the connections that are masqueraded there", link)})
	}
	switch {
	case m.DryRun:
		fmt.Fprintln(m.Out, "dry run; nothing was changed")
		return nil
	case isPassive:
		return m.backOut(ctx)
	}
	err = m.undoInPlace(ctx, st)
	if mayMove := m.AllowMove && ctx.Err() == nil && !m.oldSpeaksVRRP(); err != nil && mayMove {
		return m.undoByMove(ctx, err.Error(), nil)
	}
	if err != nil && api.HintOf(err) == "" {
		err = api.WithHint(err, "fix the cause, if there is one, and repeat this command; with --allow-move it then moves the addresses if it must")
	}
	return err
}

// undoByMove says beforehand why the addresses leave this machine. why is "" without a daemon, which serves none.
// cause is the hook that rules out the way back in place, or nil.
func (m *Migration) undoByMove(ctx context.Context, why string, cause *config.Hook) error {
	if why != "" {
		if err := m.checkUndoMove(why, cause); err != nil {
			return err
		}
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
		if m.hasLeft() {
			return nil
		}
		if stillJoins(st) {
			fmt.Fprintln(m.Out, "This node has never entered the cluster. Run raftvip node remove for it on the other machine.")
			return nil
		}
		return err
	}
	if len(others(st)) == 0 {
		if err := m.checkFiled(st); err != nil {
			return err
		}
		return m.handBack(ctx, st)
	}
	if err := m.speakVRRP(ctx, st); err != nil {
		return err
	}
	if err := m.awaitStatus(ctx, "another node can take over with VRRP", hearsMaster, inStep, succeeded); err != nil {
		return err
	}
	barred := barredOn(m.file, others(st))
	m.tell(pauseNotices(barred, others(st)[0].Name)...)
	m.step("leaving the cluster")
	if err := m.Call(ctx, api.PathLeave, api.LeaveRequest{Force: len(barred) > 0}, new(api.Done)); err != nil {
		return err
	}
	m.nameNext(others(st)[0])
	return nil
}

func (m *Migration) nameNext(n api.Node) {
	fmt.Fprintf(m.Out, "%s still runs raftvip, and speaks VRRP. Run raftvip migrate --undo there next.\n", n.Name)
}

// hasLeft reports whether an earlier run has taken this node out of the cluster.
func (m *Migration) hasLeft() bool {
	dir := m.Host.Path(m.file.Raft.DataDir)
	id, _, _, err := store.PeekDataDir(dir)
	return err == nil && datafiles.HasLeft(dir, id.NodeID)
}

// checkFiled refuses an address of the cluster that keepalived's file lacks.
func (m *Migration) checkFiled(st api.Status) error {
	theirs, err := m.theirs()
	if err != nil {
		return err
	}
	filed := placement.FileAddresses(theirs)
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			if !slices.Contains(filed, a.Prefix.Addr()) {
				return fmt.Errorf("keepalived would not serve %s, which is not in %s", a.Prefix.Addr(), m.old.File)
			}
		}
	}
	return nil
}

// stillJoins reports whether a daemon runs, and has not entered the cluster that it is migrating to. That cluster still speaks VRRP.
// A daemon that waits to start, or has been removed, knows nothing of its cluster.
func stillJoins(st api.Status) bool {
	looksForCluster := st.Phase != "" && st.Cluster.ID != "" && st.Removal == ""
	return looksForCluster && st.Config.Migrating && self(st).Role != "voter"
}

// speakVRRP makes the cluster speak VRRP, if keepalived can follow it. The addresses stay where they are.
func (m *Migration) speakVRRP(ctx context.Context, st api.Status) error {
	if err := m.checkFiled(st); err != nil || len(st.VRRP) > 0 {
		return err
	}
	m.step("turning VRRP on")
	if err := m.stage(ctx, config.StageBeside); err != nil {
		return err
	}
	// The next owner continues without a gap only if it has heard this one advertise.
	return wait.Sleep(ctx, twoAdverts(m.file.Instances))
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
	ctx = context.WithoutCancel(ctx) // half of it leaves the machine without a daemon
	s, dataDir := m.old, m.Host.Path(configfile.Settings{ConfigPath: m.confPath()}.Raft().DataDir)
	start := "restart" // it may run with --check
	if m.oldSpeaksVRRP() && !m.retired() {
		start = "start" // it may be the master
	}
	const again = `fix that, and run "raftvip migrate --undo --force" on this machine`
	// The override goes first. A repetition then knows that the daemon was stopped on purpose.
	if err := m.removeOverride(); err != nil {
		return api.WithHint(err, again)
	}
	m.step("stopping raftvip")
	if err := m.systemctl(ctx, "disable", "--now", ownUnit); err != nil {
		return api.WithHint(err, again)
	}
	for _, path := range []string{m.successionPath(), m.runtimeDropIn(), m.guardPath()} {
		if err := ignoreMissing(os.Remove(path)); err != nil {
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
