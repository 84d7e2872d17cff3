package daemon

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// This file is the daemon's part of a migration in place, and of its undoing. internal/cli/migrate/DESIGN.md has the steps.

const (
	successionPoll = 10 * time.Millisecond
	// readerEndsWithin is how long a FIFO's script that ends with keepalived may take to free its resources for the next run.
	readerEndsWithin = 10 * time.Second
	// routesWithin and reportArrives are ample times for adding routes, and for this node's report to reach the other members.
	routesWithin, reportArrives = 10 * time.Second, time.Second

	faultBeside = `keepalived still runs here; to replace it, repeat "raftvip migrate"`
	faultLeft   = cause.BackText + `; to finish, repeat "raftvip migrate --undo"`
)

// succession says whether the instances belong to a keepalived on this machine.
type succession struct {
	// awaited is true if "raftvip migrate" has started the daemon beside keepalived.
	awaited bool
	passive atomic.Bool
}

// awaitsKeepalived finds out whether "raftvip migrate" is about to replace a running keepalived.
func (d *Daemon) awaitsKeepalived(c *config.Config) (bool, error) {
	if !configfile.Migrated(c) {
		return false, nil
	}
	s, err := keepalived.ReadSuccession(keepalived.SuccessionPath)
	d.succession.awaited = s != nil
	d.succession.passive.Store(s != nil)
	return s != nil, err
}

// succeed waits until keepalived has been killed, and continues its work.
func (d *Daemon) succeed(ctx context.Context) {
	if !d.succession.awaited {
		return
	}
	d.log.Info("keepalived keeps the addresses and runs the hooks until it is replaced")
	legacy := d.awaitLegacy(ctx)
	if legacy == nil {
		return
	}
	d.kernel.Keeper.Inherit(addressesOf(d.file.Config(), legacy.Masters))
	d.runners.Succeed(legacy.Masters)
	for !d.runners.HasSucceeded() { // an earlier view would show the hooks a state that this node never had
		if wait.Sleep(ctx, time.Millisecond) != nil {
			return
		}
	}
	d.observers.Succeed(legacy.Masters)
	d.succession.passive.Store(false)
	d.log.Info("replaced keepalived in place", "masters", legacy.Masters)
	if err := os.Remove(keepalived.SuccessionPath); err != nil {
		d.log.Error("cannot end the migration", "error", err)
	}
	awaitReaders(ctx, d.file.Config(), legacy.Hooks)
	d.observers.InheritHooks(legacy.Masters, unfinished(legacy.Hooks))
}

// awaitLegacy lets this node lead while migrate permits that. It returns nil when ctx ends.
func (d *Daemon) awaitLegacy(ctx context.Context) *keepalived.Legacy {
	for wait.Sleep(ctx, successionPoll) == nil {
		s, _ := keepalived.ReadSuccession(keepalived.SuccessionPath) // without the file, the fault tells the operator what to do
		switch {
		case s != nil && s.Legacy != nil && !slices.ContainsFunc(s.Legacy.PIDs, exists):
			return s.Legacy
		case s != nil && boottime.Now() < s.LeadUntil:
			d.runners.BePassive("")
		default:
			d.runners.BePassive(faultBeside)
		}
	}
	return nil
}

func exists(pid int) bool { return !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

// addressesOf returns the addresses of some instances, as keepalived has added them.
func addressesOf(c *config.Config, instances []string) (all []vip.Address) {
	for _, in := range c.Instances {
		if !slices.Contains(instances, in.Name) {
			continue
		}
		for _, a := range in.Addresses {
			all = append(all, vip.Address{Prefix: a.Prefix, Link: cmp.Or(a.Dev, in.Interface), Options: a.Options})
		}
	}
	return all
}

// awaitReaders waits for the end of keepalived's scripts of FIFOs, but not for the programs that those have started.
func awaitReaders(ctx context.Context, c *config.Config, hooks []keepalived.RunningHook) {
	ctx, cancel := context.WithTimeout(ctx, readerEndsWithin)
	defer cancel()
	for _, h := range hooks {
		isReader := slices.ContainsFunc(c.FIFOs, func(f *config.FIFO) bool { return f.Script != nil && slices.Contains(h.Lines, f.Script.Pos) })
		for isReader && exists(h.PID) && wait.Sleep(ctx, successionPoll) == nil {
		}
	}
}

// unfinished returns the lines of keepalived's hooks, each with a test for what is left of its runs. Only a hook's own
// process ends with keepalived. The rest of its process group goes on, and may be the application, so nothing is killed.
func unfinished(hooks []keepalived.RunningHook) map[config.Pos]func() bool {
	lines := make(map[config.Pos]func() bool)
	for _, h := range hooks {
		var gone atomic.Bool // the PID can be used again
		lingers := func() bool {
			if !exists(h.PID) && !exists(-h.PID) {
				gone.Store(true)
			}
			return !gone.Load()
		}
		for _, line := range h.Lines {
			other := lines[line]
			lines[line] = func() bool { return lingers() || other != nil && other() }
		}
	}
	return lines
}

// keepalivedReturns reports whether "raftvip migrate --undo" is starting keepalived.
func keepalivedReturns() bool {
	_, err := os.Stat(keepalived.ReturnDir)
	return err == nil
}

// giveBack takes a step of "raftvip migrate --undo".
func (d *Daemon) giveBack(ctx context.Context, stage config.Stage) error {
	speaksVRRP := func(p keepalived.Process) bool { return p.VRRP }
	switch migrated := d.connections != nil && configfile.Migrated(d.file.Config()); {
	case migrated && stage == config.StageExpect && keepalivedReturns():
		ctx, cancel := context.WithTimeout(ctx, routesWithin)
		defer cancel()
		return d.observers.ExpectKeepalived(ctx)
	case migrated && stage == config.StageLeft && slices.ContainsFunc(d.env.Machine.Keepalived(), speaksVRRP):
		return d.bequeath(ctx)
	}
	return state.Refuse(state.CodeBadRequest, "", "no keepalived is returning to this machine")
}

// bequeath leaves addresses, routes, VRRP and hooks to a keepalived that runs beside the daemon, for good.
func (d *Daemon) bequeath(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx) // half of the work would have no owner
	d.succession.passive.Store(true)
	err := errors.Join(d.observers.Bequeath(ctx), d.kernel.Keeper.Bequeath(ctx))
	d.runners.BePassive("")
	d.log.Info("left the addresses and hooks to keepalived")
	// The next owner would continue as VRRP master, until this node's report has lost its virtual routers.
	time.Sleep(reportArrives)
	d.runners.BePassive(faultLeft)
	return err
}
