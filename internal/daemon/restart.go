package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file is the daemon's part of a restart in place. inplace/DESIGN.md has the steps.

// jobPoll is how often a daemon that prepares its restart asks whether a stop has replaced it.
const jobPoll = 500 * time.Millisecond

// takeNote deletes the note of the last process, and keeps it if this process may continue that one.
func (d *Daemon) takeNote(nodeID string) {
	if d.env.InPlace == nil {
		return
	}
	note, err := d.env.InPlace.Take()
	switch {
	case note == nil:
	case note.Format != inplace.Format || note.NodeID != nodeID:
		err = errors.New("it was another program or node")
	case note.File != d.file.Digest():
		err = errors.New("the configuration file has changed since it exited")
	default:
		d.note = note
	}
	if err != nil {
		d.log.Warn("cannot continue the last process; starting as after a crash", "reason", err)
	}
}

// carried is dataplane.Config.Carried.
func (d *Daemon) carried() time.Duration {
	if d.note == nil {
		return 0
	}
	return d.note.Until
}

// predecessor returns the process that this one continues, or nil. Only the kernel shows that it has kept its lease.
func (d *Daemon) predecessor() *cluster.Predecessor {
	if d.note == nil {
		return nil
	}
	if !d.kernel.Continues() {
		d.log.Warn("cannot continue the last process; starting as after a crash", "reason", "its lease has ended")
		d.note = nil
		return nil
	}
	return d.runners.Continue(*d.note)
}

// resume takes over from the last process, if this one continues it.
func (d *Daemon) resume(ctx context.Context) {
	if d.note == nil {
		return
	}
	inTime := d.runners.Resume(ctx)
	if inTime {
		d.log.Info("continued the last process", "owner", d.runners.Serves(), "lease_left", (d.note.Until - boottime.Now()).Round(time.Millisecond))
	} else {
		d.log.Warn("the lease of the last process has ended before this one was elected")
	}
	d.runners.AwaitChecks(ctx) // the log and systemd's status show the priority of the first state
	if err := d.observers.Continue(d.note.Observed, inTime); err != nil {
		d.log.Warn("cannot read which hooks the last process has run", "error", err)
	}
	d.runners.AwaitSuccessors(ctx)
}

// isUp reports whether a service's restart or a reboot may follow.
func (d *Daemon) isUp() bool { return d.runners.HasTurned() && !d.runners.Restarting() }

// beforeStop restarts an owner in place, if that is asked for and possible. Otherwise it returns when no other
// member needs this one for its own restart.
func (d *Daemon) beforeStop(ctx context.Context) {
	if d.node == nil {
		return
	}
	host, waited := d.env.InPlace, false
	if host != nil && d.runners.Serves() && host.Restarting(ctx) {
		err := d.leaveInPlace(ctx)
		if err == nil {
			host.Exit()
			return
		}
		d.runners.SetRestart(false, false)
		d.log.Info("this restart hands the addresses over", "reason", err)
		waited = true
	}
	if waited = d.awaitRestartingMember(ctx) || waited; waited && host != nil {
		host.AllowStop()
	}
}

// awaitRestartingMember reports whether it has waited. The member's next process needs this node's vote and replies.
func (d *Daemon) awaitRestartingMember(ctx context.Context) (waited bool) {
	ctx, cancel := context.WithTimeout(ctx, inplace.Longest+inplace.Timeout)
	defer cancel()
	for ; ; waited = true {
		members := d.runners.Members()
		i := slices.IndexFunc(members, func(m inplace.Member) bool { return m.Restarts(boottime.Now()) })
		if i < 0 {
			return waited
		}
		if !waited {
			d.log.Info("waiting with the stop until a member has restarted", "member", members[i].Name)
		}
		if wait.Sleep(ctx, stopPoll) != nil {
			return true
		}
	}
}

// leaveInPlace returns nil when the kernel carries the addresses, and the next process has its note.
func (d *Daemon) leaveInPlace(ctx context.Context) error {
	if err := d.checkInPlace(ctx); err != nil {
		return err
	}
	d.log.Info("restarting in place: asking the other nodes for a longer lease")
	p, asked := inplace.Prepare(boottime.Now(), d.node.State().Version), boottime.Now()
	for {
		if boottime.Now()-asked > jobPoll {
			if !d.env.InPlace.Restarting(ctx) {
				return errors.New("a stop has replaced the restart")
			}
			asked = boottime.Now()
		}
		if !d.runners.Serves() {
			return errors.New("this node has stopped owning")
		}
		observed, err := d.observers.Settled()
		if err != nil {
			return err
		}
		timeout := d.node.State().Heartbeat
		facts := inplace.Facts{Busy: d.busy(observed != nil), Members: d.runners.Members(), Promise: timeout.Promise(), Counted: timeout.Counted(), OthersLead: d.runners.OthersLead()}
		next, ready, err := p.Step(boottime.Now(), facts)
		if err != nil {
			return err
		}
		p = next
		d.runners.SetRestart(p.Announces, p.Raises)
		if ready {
			if carried, err := d.carry(observed); carried || err != nil {
				return err
			}
		}
		if err := wait.Sleep(ctx, stopPoll); err != nil {
			return err
		}
	}
}

// checkInPlace returns why waiting would not make a restart in place possible. It puts an edited file in force.
func (d *Daemon) checkInPlace(ctx context.Context) error {
	switch {
	case d.kernel.Carrier() == nil:
		return fmt.Errorf("guard %s cannot keep the addresses without the daemon", d.kernel.Guard.Kind())
	case d.succession.passive.Load() || keepalivedReturns():
		return errors.New("a migration is in progress")
	case d.server.Leases.Watched():
		return errors.New("the command of run-while-owner ends with the daemon")
	}
	if err := cmp.Or(d.checkDisks(), inplace.CheckSite(d.file.Config(), d.node.State().Instances), d.env.InPlace.Check(ctx)); err != nil {
		return err
	}
	if err := d.applyEdit(ctx); err != nil {
		return err
	}
	if lines := config.NeedRestart(d.initial, d.file.Config().Raft); len(lines) > 0 {
		return errors.New(lines[0])
	}
	return inplace.CheckSite(d.file.Config(), d.node.State().Instances)
}

func (d *Daemon) checkDisks() error {
	if point := d.observers.SharedDisk(); point != "" {
		return fmt.Errorf("nothing would release the shared disk %s if the daemon did not return", point)
	}
	return nil
}

// applyEdit reloads an edited file as a start would, so that the next process finds what its file describes.
func (d *Daemon) applyEdit(ctx context.Context) error {
	d.reloading.Lock()
	defer d.reloading.Unlock()
	onDisk, err := d.file.Read()
	if err != nil || onDisk.Digest() == d.file.Digest() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, inplace.Patience)
	defer cancel()
	plan, err := d.planHere(ctx, api.ReloadRequest{})
	if err == nil {
		err = inplace.CheckEdit(plan.before, plan.Config)
	}
	if err != nil {
		return err
	}
	if err := d.seekConsent(ctx, plan); err != nil {
		return fmt.Errorf("the edited file cannot take effect yet: %w", err)
	}
	if err := d.apply(ctx, plan); err != nil {
		return fmt.Errorf("the edited file cannot take effect yet: %w", err)
	}
	d.reloaded(plan)
	return nil
}

// busy is inplace.Facts.Busy.
func (d *Daemon) busy(hooksSettled bool) string {
	isStopped := func(s api.Service) bool { return s.State == api.ServiceDown && !s.Failed() }
	switch {
	case !hooksSettled:
		return "a hook is running"
	case slices.ContainsFunc(d.services.Ranking(d.node.State().Instances), isStopped):
		return "a tracked service is stopped" // its stop may be waiting for this daemon to hand over
	case d.connections.Progress("").Busy:
		return "connections are draining"
	case d.node.DiskFault() != "" || d.node.CacheFault() != "":
		return "this node cannot write its data directory"
	}
	return d.runners.Unsettled()
}

// carry is grouprunner.Set.Carry, with the note.
func (d *Daemon) carry(observed json.RawMessage) (carried bool, err error) {
	if err := d.checkDisks(); err != nil { // a hook may have mounted one meanwhile
		return false, err
	}
	note := inplace.Note{
		Format: inplace.Format, NodeID: d.node.Self().NodeID, Run: d.node.Incarnation(), File: d.file.Digest(),
		Observed: observed,
	}
	carried, err = d.runners.Carry(func(until time.Duration, tenures map[string]inplace.Tenure) error {
		note.Until, note.Tenures = until, tenures
		return d.env.InPlace.Leave(note)
	})
	if err != nil {
		_, unremoved := d.env.InPlace.Take()
		return false, errors.Join(err, unremoved)
	}
	if carried {
		d.log.Info("exiting; the addresses stay for the next process", "lease_left", (note.Until - boottime.Now()).Round(time.Millisecond))
	}
	return carried, nil
}
