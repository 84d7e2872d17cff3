package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file keeps a migration from making a second VRRP master. hearing.go has the rules.

// quietFor is how long the command listens before it says so. The usual interval of 1 s then needs no line.
const quietFor = 2 * time.Second

// loadOrRevert stops the backup first, because two keepalived daemons with different settings are two masters as well.
func (m *Migration) loadOrRevert() string {
	return fmt.Sprintf(`if %s has an edit that keepalived has not loaded, take it back until after the migration; or make it on all machines, `+
		`and run "systemctl stop %[2]s" on the backup, "systemctl reload %[2]s" on the master, and "systemctl start %[2]s" on the backup`, m.old.File, m.old.Unit)
}

// checkMasters refuses a file that does not fit the running VRRP masters. --force accepts only what makes no second
// master beside a machine that was heard.
func (m *Migration) checkMasters(ctx context.Context) error {
	instances := slices.DeleteFunc(slices.Clone(m.file.Instances), func(in *config.Instance) bool { return in.VRRP == nil })
	heard, silent, err := m.hear(ctx, instances)
	if err != nil {
		return err
	}
	m.masters = make(map[string]master)
	var doubts []notice
	for _, in := range instances {
		switch sender, found := heard[in.Name]; {
		case !found:
		case sender.accepted() && !sender.own:
			m.masters[in.Name] = sender
		case sender.accepted():
		case sender.own:
			doubts = append(doubts, notice{fmt.Sprintf("%s: keepalived's own advertisement of %s %s, so a backup would not hear raftvip, and become a second master", in.Pos, in.Name, sender.differs),
				m.loadOrRevert() + "; if no other machine runs keepalived, add --force instead"})
		default:
			return state.Refuse(state.CodeSilences, m.loadOrRevert(), "%s: raftvip would become a second master of %s: the advertisement of the master %s %s; nothing was changed",
				in.Pos, in.Name, sender.addr, sender.differs)
		}
	}
	doubts = append(doubts, silent...)
	if len(doubts) == 0 || m.Force || m.DryRun {
		m.tell(doubts...)
		return nil
	}
	return state.Refuse(state.CodeSilences, doubts[0].fix, "%s; nothing was changed", doubts[0].loss)
}

// hear listens until the master of each instance is known. silent describes the instances that need a master, and have none.
func (m *Migration) hear(ctx context.Context, instances []*config.Instance) (_ hearing, silent []notice, _ error) {
	var mu sync.Mutex
	heard, began, ended := hearing{}, time.Now(), make(chan error, 1)
	listening, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		ended <- m.Host.Listen(listening, instances, func(p Packet) {
			mu.Lock()
			defer mu.Unlock()
			heard.add(instances, p)
		})
	}()
	// A running backup takes over from a dead master, so lasting silence means a fault, or an instance that keepalived
	// does not know. But a master sends nothing to a dead unicast peer, and a cluster that is joined may have VRRP off.
	var here []*config.Instance
	var unlocated error
	mustHear := m.Peer == "" && m.oldSpeaksVRRP()
	needsMaster := func(in *config.Instance) bool { return mustHear && !slices.Contains(here, in) }
	failed := false
	try := func() error {
		here, _, unlocated = m.locate()
		failed = len(ended) > 0 || unlocated != nil
		mu.Lock()
		defer mu.Unlock()
		if in := heard.awaited(instances, time.Since(began), needsMaster); in != nil && !failed {
			return fmt.Errorf("no advertisement of %s fits the file yet", in.Name)
		}
		return nil
	}
	unfinished := try()
	for unfinished != nil && time.Since(began) < quietFor && wait.Sleep(ctx, poll) == nil {
		unfinished = try()
	}
	if unfinished != nil {
		unfinished = m.await(ctx, "the VRRP masters have advertised", try)
	}
	stop()
	deaf := <-ended
	switch {
	case ctx.Err() != nil:
		return nil, nil, fmt.Errorf("%w; nothing was changed", errInterrupted)
	case failed:
		return nil, nil, fmt.Errorf("listen for VRRP: %w; nothing was changed", errors.Join(deaf, unlocated))
	case deaf != nil:
		m.tell(notice{loss: "some advertisements may not reach this machine: " + deaf.Error()})
	}
	for _, in := range instances {
		if _, found := heard[in.Name]; unfinished != nil && !found && needsMaster(in) {
			silent = append(silent, notice{
				fmt.Sprintf("%s: no machine advertises %s, and keepalived has not taken it over here, so raftvip could become its master and run its hooks", in.Pos, in.Name),
				"if a check fails on all machines, repair that; " + m.loadOrRevert() + "; or let raftvip take that instance with --force"})
		}
	}
	return heard, silent, nil
}

// checkPreemption refuses to replace a backup that leaves the addresses to its master while raftvip would take them.
// Only the daemon beside keepalived knows the priorities with their weights. mastered are keepalived's instances now.
func (m *Migration) checkPreemption(ctx context.Context, mastered []string) error {
	for _, name := range mastered {
		delete(m.masters, name)
	}
	st, err := m.status(ctx)
	if err != nil {
		return err
	}
	in, priority := preempting(m.file, m.masters, self(st).Checks)
	if in == nil {
		return nil
	}
	sender := m.masters[in.Name]
	return state.Refuse(state.CodeSilences, "if keepalived is about to preempt, wait for that; "+m.loadOrRevert(),
		"%s: raftvip would preempt %s, the master of %s, with priority %d against %d, and keepalived has not done so", in.Pos, sender.addr, in.Name, priority, sender.priority)
}

// checkSoleMaster fails if this node has become a VRRP master beside another machine, or in its place.
func (m *Migration) checkSoleMaster(ctx context.Context) error {
	var twice error
	for range 2 { // a master that has just been preempted gives way at the next advertisement
		c, err := m.census(ctx)
		if err != nil {
			return err
		}
		mastered := slices.DeleteFunc(slices.Clone(m.file.Instances), func(in *config.Instance) bool {
			return in.VRRP == nil || !slices.ContainsFunc(c.VRRP, func(v api.VirtualRouter) bool { return v.Instance == in.Name && v.Up })
		})
		twice, err = m.hearRival(ctx, c, mastered)
		if err != nil {
			return err
		}
		if twice == nil {
			return m.checkStillBackup(mastered)
		}
	}
	return fmt.Errorf(`%w; make the VRRP settings agree, and run "raftvip reload" after an edit here`, twice)
}

// hearRival describes a machine outside the cluster that advertises one of the instances, or returns nil.
func (m *Migration) hearRival(ctx context.Context, c census, mastered []*config.Instance) (twice, _ error) {
	if len(mastered) == 0 {
		return nil, nil
	}
	span := twoAdverts(mastered)
	m.step("listening for %s whether another machine is a VRRP master too", display.Duration(span))
	listening, stop := context.WithTimeout(ctx, span)
	defer stop()
	err := m.Host.Listen(listening, mastered, func(p Packet) {
		if p.Sent || c.isMember(p.Source) {
			return
		}
		if i := slices.IndexFunc(mastered, func(in *config.Instance) bool { return claims(in, p) }); i >= 0 {
			twice = fmt.Errorf("this machine and %s are both VRRP masters of %s", p.Source, mastered[i].Name)
			if differs := difference(mastered[i], p); differs != "" {
				twice = fmt.Errorf("%w: that machine's advertisement %s", twice, differs)
			}
		}
	})
	switch {
	case ctx.Err() != nil:
		return nil, errInterrupted
	case err != nil && twice == nil:
		return nil, fmt.Errorf("listen for VRRP: %w", err)
	}
	return twice, nil
}

// checkStillBackup fails if the first machine has taken an instance from its master. That master falls silent if it
// accepts raftvip's advertisements, so no rival shows. On a further machine, the cluster chooses the owner.
func (m *Migration) checkStillBackup(mastered []*config.Instance) error {
	for _, in := range mastered {
		if sender, wasBackup := m.masters[in.Name]; wasBackup && m.Peer == "" {
			return fmt.Errorf("raftvip has replaced %s as the master of %s, and runs the hooks for that; check that machine, both files, and the roles of your application", sender.addr, in.Name)
		}
	}
	return nil
}
