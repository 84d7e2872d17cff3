package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

// This file brings keepalived back in place. keepalived cannot adopt a state: it starts as a backup, and runs its hooks.
// But a reload keeps the state, and runs none, except as in oldreload.go. So it starts beside the daemon without its hooks,
// and gets them by a reload.

// mostReloaded is how many addresses keepalived may have at that reload. With 4000 it was silent for up to 20 s, so its peer took over.
const mostReloaded = 1000

// whyUndoMoves says why keepalived cannot return in place, or returns "".
func (m *Migration) whyUndoMoves(st api.Status) string {
	isUntracked := func(a config.Address) bool { return a.Options.NoTrack }
	runningHook := slices.IndexFunc(st.Hooks, func(h api.Hook) bool { return h.Running && h.Name != "" })
	switch why, uncoverable := whyFileMoves(m.file), m.Host.CanCover(); {
	case why != "":
		return why
	case m.old.Checker != nil:
		return "keepalived must restart for its virtual_server blocks"
	case uncoverable != nil:
		return uncoverable.Error()
	case len(m.file.Static.Addresses) > 0:
		return "raftvip removes its static_ipaddress when it stops"
	case slices.ContainsFunc(m.file.Instances, func(in *config.Instance) bool { return slices.ContainsFunc(in.Addresses, isUntracked) }):
		return "a starting keepalived deletes the addresses, and one with no_track is not put back"
	case len(placement.FileAddresses(m.file)) > mostReloaded:
		return fmt.Sprintf("with more than %d addresses, keepalived can miss its advertisements while it gets its hooks back", mostReloaded)
	case runningHook >= 0:
		return fmt.Sprintf("%s of %s still runs, and keepalived must run it again", st.Hooks[runningHook].Hook, st.Hooks[runningHook].Name)
	}
	if readers := m.cleaningReaders(); len(readers) > 0 {
		return fmt.Sprintf("the FIFO's script (%s) handles SIGTERM, and keepalived must give its successor the states", readers[0].Lines[0])
	}
	if _, hasHook := promotion(m.file); hasHook {
		if bare := m.bareLinks(); len(bare) > 0 {
			return fmt.Sprintf("a starting keepalived deletes the only IPv4 addresses of %s, which removes the routes that a hook has added there", bare[0])
		}
	}
	return whyPreempts(m.file, st)
}

// bareLinks returns the interfaces that have IPv4 addresses only while this machine is a master.
func (m *Migration) bareLinks() (bare []string) {
	virtual := placement.FileAddresses(m.file)
	isOwn := func(a netip.Addr) bool { return a.Is4() && !slices.Contains(virtual, a) }
	asked := make(map[string]bool)
	for _, in := range m.file.Instances {
		for _, a := range in.Addresses {
			link := cmp.Or(a.Dev, in.Interface)
			if !a.Prefix.Addr().Is4() || asked[link] {
				continue
			}
			asked[link] = true
			present, err := m.Host.AddressesOf(link) // a missing interface has no routes
			if err == nil && !slices.ContainsFunc(present, isOwn) {
				bare = append(bare, link)
			}
		}
	}
	return bare
}

// whyPreempts names a machine that a drain or a transfer keeps from serving, and that VRRP would prefer. It returns "" if there is none.
func whyPreempts(c *config.Config, st api.Status) string {
	for _, v := range st.VRRP {
		in := c.InstancesByName()[v.Instance]
		if outside := v.Master != nil && v.Master.Node == ""; outside && in != nil && !in.NoPreempt && self(st).Drained && in.Priority > v.Master.Priority {
			return fmt.Sprintf("keepalived knows no drain, and will preempt %s", v.Master.Address)
		}
	}
	for _, g := range st.Groups {
		preempts := func(in *config.Instance) bool { return !in.NoPreempt && hasInstance(g, in.Name) }
		owner := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Owner })
		if owner < 0 || !slices.ContainsFunc(c.Instances, preempts) {
			continue
		}
		for _, n := range g.Nodes {
			if !n.Fault && !n.Unselected && n.Priority > g.Nodes[owner].Priority {
				return fmt.Sprintf("%s has a higher priority than %s, and will preempt it", n.Name, g.Nodes[owner].Name)
			}
		}
	}
	return ""
}

// undoInPlace brings keepalived back in the daemon's state. After an error, the daemon still has the instances, or is passive.
func (m *Migration) undoInPlace(ctx context.Context, st api.Status) error {
	if err := m.speakVRRP(ctx, st); err != nil {
		return err
	}
	if err := m.awaitStatus(ctx, "the other nodes speak VRRP too", hearsMaster, inStep); err != nil {
		return err
	}
	err := m.doubleDaemon(ctx)
	steady := context.WithoutCancel(ctx)
	if err != nil {
		return errors.Join(err, m.dismiss(steady))
	}
	m.step("leaving the addresses and hooks to %s", m.old.Unit)
	if err := m.stage(steady, config.StageLeft); err != nil {
		return err
	}
	return m.backOut(steady)
}

// doubleDaemon starts keepalived beside the daemon, and returns when it has the daemon's states and its own hooks.
func (m *Migration) doubleDaemon(ctx context.Context) (err error) {
	steady := context.WithoutCancel(ctx)
	if err := m.killOld(steady); err != nil { // that of a killed command, whose states are unknown
		return err
	}
	copies, err := m.hooklessCopies()
	if err != nil {
		return err
	}
	if err := m.release(steady); err != nil {
		return err
	}
	uncover, err := m.cover(steady, copies)
	defer func() {
		if err != nil { // it must not run without hooks
			err = errors.Join(err, m.killOld(steady))
		}
		err = errors.Join(err, uncover())
	}()
	if err != nil {
		return err
	}
	if err := m.stage(ctx, config.StageExpect); err != nil {
		return err
	}
	m.step("starting %s beside raftvip, without its hooks", m.old.Unit)
	if err := m.systemctl(steady, "start", m.old.Unit); err != nil {
		return err
	}
	if err := m.awaitFIFO(ctx); err != nil {
		return err
	}
	return m.awaitSameStates(ctx)
}

// release lets keepalived start again.
func (m *Migration) release(ctx context.Context) error {
	daemon, err := m.property(ctx, ownUnit, "MainPID")
	pid, _ := strconv.Atoi(daemon)
	if err := errors.Join(err, m.removeOverride(), m.removePIDFiles([]int{pid})); err != nil {
		return err
	}
	return m.amend(ctx, killable)
}

// killOld ends a keepalived beside the daemon. A stop would remove the addresses, and make a peer take over.
func (m *Migration) killOld(ctx context.Context) error {
	pids := m.oldPIDs()
	if len(pids) == 0 {
		return nil
	}
	if err := m.amend(ctx, killable); err != nil {
		return err
	}
	if err := m.Host.Kill(pids); err != nil {
		return err
	}
	return errors.Join(m.systemctl(ctx, "stop", m.old.Unit), m.removePIDFiles(pids))
}

// dismiss leaves the machine to the daemon again.
func (m *Migration) dismiss(ctx context.Context) error {
	if err := m.killOld(ctx); err != nil {
		return err
	}
	return m.retire(ctx)
}

// awaitSameStates waits until keepalived is the master of the daemon's instances, and of no others.
func (m *Migration) awaitSameStates(ctx context.Context) error {
	states := make(map[string]string)
	var usurped error
	err := m.await(ctx, m.old.Unit+" has reached raftvip's state", func() error {
		st, err := m.status(ctx)
		if err := errors.Join(err, readStates(m.Host.Path(statesFIFO), states)); err != nil {
			return err
		}
		for _, v := range st.VRRP {
			switch state := states[v.Instance]; {
			case state == "MASTER" && !v.Up: // the guard silences its addresses
				usurped = fmt.Errorf("keepalived has become the master of %s, which this node does not serve", v.Instance)
				return nil
			case state == "" || v.Up && state != "MASTER":
				err = fmt.Errorf("keepalived has not reached raftvip's state in %s", v.Instance)
			}
		}
		return err
	})
	return errors.Join(err, usurped)
}

func (m *Migration) guardPath() string { return filepath.Join(m.Host.Path(runtimeUnitDir), guardUnit) }
