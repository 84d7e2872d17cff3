// Package migrate replaces a running keepalived with raftvip, and brings it back.
//
// The backup goes first, and becomes a cluster of one node that speaks VRRP. The master then joins, and
// its addresses stay in place. VRRP goes off only without a sign of a further keepalived, and comes on
// again if one takes over. Every step can be repeated, and an interrupted command continues when it is
// run again. DESIGN.md has the steps.
package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Options are the operator's choices.
type Options struct {
	// Peer is the machine that went first, and Token is what it printed. Both are "" on that machine.
	Peer, Token string
	// Force accepts a gap, and the loss of failover.
	Force bool
	// AllowMove accepts the risk to data of a move that runs hooks.
	AllowMove                  bool
	DryRun, KeepName, KeepVRRP bool
	// Finish says that no other machine runs keepalived, whatever the file and the last master suggest.
	Finish bool
}

// A Migration is one run of "raftvip migrate" on this machine.
type Migration struct {
	Options
	Host Host
	// Out gets results, and Progress steps and warnings.
	Out, Progress io.Writer
	// Call asks this machine's daemon.
	Call      func(ctx context.Context, path string, in, out any) error
	Systemctl func(ctx context.Context, args ...string) (string, error)
	// Enrol gives the machine its service and its identity, as init or join do, and starts nothing.
	// The cluster does not take the addresses from a machine that joins drained.
	Enrol func(ctx context.Context, token string, drained bool) error
	// ChooseTiebreak waits until a pair has its tie-breaker.
	ChooseTiebreak func(context.Context) error

	old     service
	file    *config.Config
	invited invitation
	// masters has the other machines that were VRRP masters before the replacement, by instance. It is nil until this run has listened.
	masters map[string]master
	// withOwn and separate say what configfile.MigratedPath has beside keepalived's file.
	withOwn, separate bool
	// complete is true when this run has seen that no keepalived remains.
	complete bool
	// undoes is true in Undo.
	undoes bool
	// placedManual is true when this run has said where the cited pages are.
	placedManual bool
}

// Complete reports whether Run has ended the migration of the site.
func (m *Migration) Complete() bool { return m.complete }

const goOn = `"raftvip doctor" may show the cause; repeat this command to continue, or go back with "raftvip migrate --undo"`

const pasteElsewhere = "paste the line above on a machine that still runs keepalived"

var errInterrupted = errors.New("interrupted")

// Run replaces keepalived.
func (m *Migration) Run(ctx context.Context) error {
	err := m.run(ctx)
	if err != nil && ctx.Err() != nil && !errors.Is(err, errInterrupted) { // a killed systemctl does not say why
		return fmt.Errorf("%w: %w", errInterrupted, err)
	}
	return err
}

func (m *Migration) run(ctx context.Context) error {
	m.invited = parseInvitation(m.Token)
	begun, err := m.resume()
	switch {
	case err != nil:
	case m.Finish && !m.running(ctx):
		err = api.WithHint(errors.New("--finish needs a machine on which raftvip has replaced keepalived and runs"), "to begin or continue here, run: raftvip migrate")
	case !begun:
		err = m.survey(ctx)
	}
	if err != nil {
		return err
	}
	if !m.retired() && !m.running(ctx) && !m.midway() {
		if err := m.checkPort(); err != nil {
			return err
		}
		if err := m.checkNAT(); err != nil {
			return err
		}
		// The losses come first, because the --force that checkOrder suggests accepts them too.
		if err := m.checkLosses(ctx); err != nil {
			return err
		}
		if err := m.checkOrder(); err != nil {
			return err
		}
		if err := m.tryChecks(ctx); err != nil {
			return err
		}
		if err := m.checkMasters(ctx); err != nil {
			return err
		}
		if err := m.recogniseMaster(); err != nil {
			return err
		}
		m.printPlan()
	}
	if m.DryRun {
		fmt.Fprintln(m.Out, "dry run; nothing was changed")
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w; nothing was changed", errInterrupted)
	}
	// An interruption could leave a member that the cluster has admitted without its identity.
	if err := m.enrol(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	switch {
	case ctx.Err() != nil:
		return api.WithHint(errInterrupted, goOn)
	case m.Finish:
		return m.finish(ctx)
	}
	// After an earlier swap the cluster may have turned VRRP off, so only this run's swap is rolled back.
	swaps := m.oldSpeaksVRRP() && !m.running(ctx)
	if m.midway() || m.old.InPlace && !m.retired() {
		if err := m.replace(ctx); err != nil {
			return err
		}
	}
	if m.Peer != "" {
		return m.second(ctx)
	}
	err = m.first(ctx)
	// A master that was replaced in place serves, and a stop would cost its clients more than the fault does.
	if here, _, _ := m.locate(); m.old.InPlace && (len(here) > 0 || ctx.Err() != nil) {
		swaps = false
	}
	switch {
	case err == nil:
		return api.WithHint(m.proceed(ctx, false), goOn)
	case swaps:
		err = api.WithHint(err, "fix the cause, if there is one, and repeat this command")
		return errors.Join(m.restore(context.WithoutCancel(ctx)), err) // the master has no backup meanwhile
	default:
		return api.WithHint(err, goOn)
	}
}

// proceed ends a run on a machine where raftvip is ready.
func (m *Migration) proceed(ctx context.Context, mayEndVRRP bool) error {
	complete, err := m.serve(ctx, mayEndVRRP)
	if err != nil {
		return err
	}
	return m.conclude(ctx, complete)
}

// serve is settle, and returns when every address is served.
func (m *Migration) serve(ctx context.Context, mayEndVRRP bool) (complete bool, err error) {
	complete, err = m.settle(ctx, mayEndVRRP)
	if err != nil {
		return false, err
	}
	if err := m.awaitStatus(ctx, "every address is served", served); err != nil || complete {
		return complete, err
	}
	return false, m.checkSoleMaster(ctx)
}

// finish turns VRRP off on the operator's word.
func (m *Migration) finish(ctx context.Context) error {
	if err := m.awaitVote(ctx); err != nil {
		return api.WithHint(err, goOn)
	}
	if err := m.proceed(ctx, true); err != nil || m.complete {
		return api.WithHint(err, goOn)
	}
	return api.WithHint(errors.New("the migration is not finished"), pasteElsewhere)
}

// running reports whether raftvip has already taken keepalived's place.
func (m *Migration) running(ctx context.Context) bool {
	st, err := m.status(ctx)
	return err == nil && st.Config.File == configfile.MigratedPath
}

// checkOrder refuses a start that would cost the clients an address.
func (m *Migration) checkOrder() error {
	if m.invited.differsInNames(m.file) {
		return api.WithHint(fmt.Errorf("the files here and on %s have the same instances under different names, and raftvip identifies an instance by its name", m.Peer),
			fmt.Sprintf(`in %s, write the names that "raftvip vip list" shows on %s, and repeat this command; do not reload keepalived in between`, m.old.File, m.Peer))
	}
	if !m.invited.matches(m.file) {
		return api.WithHint(fmt.Errorf("the files here and on %s differ in their instances, addresses, garp settings or raft block", m.Peer),
			`compare "raftvip config show FILE" on both, and make them agree; after a change there, run "raftvip reload" and "raftvip migrate" there again`)
	}
	// keepalived will be stopped as the master of these instances.
	staying, elsewhere, err := m.locate()
	if m.old.InPlace {
		return errors.Join(err, m.checkFirst(staying, elsewhere))
	}
	if m.Peer != "" {
		staying = slices.DeleteFunc(staying, func(in *config.Instance) bool { return !m.barred(in) })
	}
	accepted := m.Force || m.Peer != "" // the invitation came with a notice
	mayStop := len(staying) == 0 || accepted && !m.old.KeepsAddresses
	if err != nil || mayStop {
		return err
	}
	addr := staying[0].Addresses[0].Prefix.Addr()
	if accepted {
		return api.WithHint(fmt.Errorf("%s runs with -V, and would leave %s on this machine", m.old.Unit, addr), "remove -V from its options, restart it, and try again")
	}
	return state.Refuse(state.CodeSilences,
		`run "raftvip migrate" on the backup first, or where raftvip already runs, and paste the line that it prints; if each machine serves some address, --force accepts a gap of some seconds`,
		"this machine serves %s, and stopping %s would interrupt that", addr, m.old.Unit)
}

// checkFirst refuses to begin on a machine that serves everything. Only after the kill would it show whether the
// other machine understands raftvip's advertisements.
func (m *Migration) checkFirst(here, elsewhere []*config.Instance) error {
	isOnlyMaster := len(here) > 0 && len(elsewhere) == 0
	if begins := m.Peer == "" && !m.member(); !isOnlyMaster || !begins || m.Force {
		return nil
	}
	return state.Refuse(state.CodeSilences,
		`run "raftvip migrate" on the backup first, or where raftvip already runs, and paste the line that it prints; if no backup runs, add --force`,
		"this machine serves %s, and a backup must first show that raftvip and keepalived understand each other", here[0].Addresses[0].Prefix.Addr())
}

// recogniseMaster forgets the invitation's masters if this machine is the master. Its VRRP address can be hidden by
// NAT, or go with keepalived's virtual MAC interface.
func (m *Migration) recogniseMaster() error {
	here, elsewhere, err := m.locate()
	if len(here) > 0 && len(elsewhere) == 0 {
		m.invited.masters = nil
	}
	return err
}

// enrol writes the configuration and the identity. keepalived is not affected yet.
func (m *Migration) enrol(ctx context.Context) error {
	if m.member() {
		return nil
	}
	// A daemon that waits for a configuration would start with the identity.
	if active, err := m.property(ctx, ownUnit, "ActiveState"); err != nil || active != "inactive" {
		if err := m.systemctl(ctx, "stop", ownUnit); err != nil {
			return err
		}
	}
	token := m.invited.token
	if exists(m.confPath()) {
		return m.withInviterHint(m.Enrol(ctx, token, m.old.InPlace))
	}
	if err := write(m.confPath(), m.conf()); err != nil {
		return err
	}
	if err := m.Enrol(ctx, token, m.old.InPlace); err != nil {
		return errors.Join(m.withInviterHint(err), os.Remove(m.confPath()))
	}
	return nil
}

// withInviterHint replaces the hints of join, whose "token create" prints a line that does not migrate.
func (m *Migration) withInviterHint(err error) error {
	refusal, refused := errors.AsType[*state.Refusal](err)
	badToken := refused && (refusal.Code == state.CodeWrongToken || refusal.Code == state.CodeExpiredToken)
	switch renew := fmt.Sprintf(`run "raftvip migrate" on %s, and paste the new line here`, hostOf(m.Peer)); {
	case badToken, errors.Is(err, cluster.ErrOtherToken):
		return api.WithHint(err, renew)
	case errors.Is(err, syscall.ECONNREFUSED):
		return api.WithHint(err, fmt.Sprintf("if raftvip does not run there, %s; otherwise: %s", renew, api.HintOf(err)))
	}
	return err
}

// swap stops keepalived and starts raftvip.
func (m *Migration) swap(ctx context.Context) error {
	// After a reboot the daemon waits for keepalived. systemd would lose track of it with an alias.
	if err := m.systemctl(ctx, "stop", ownUnit); err != nil {
		return err
	}
	if err := m.retire(ctx); err != nil {
		return err
	}
	// No check need show the loss, and one that does looks like a database's role.
	m.tell(stopHookNotices(m.file, "has run", "now")...)
	m.step("starting raftvip")
	if err := m.systemctl(ctx, "enable", "--now", ownUnit); err != nil {
		return err
	}
	return m.syncUnits()
}

// first makes raftvip the VRRP backup of the other machine.
func (m *Migration) first(ctx context.Context) error {
	if !m.running(ctx) {
		if err := m.swap(ctx); err != nil {
			return err
		}
	}
	return m.awaitStatus(ctx, "raftvip is ready to take over", fit, hearsMaster, served)
}

// second waits until the cluster has the addresses, and makes this machine a node of it.
func (m *Migration) second(ctx context.Context) error {
	swaps := !m.running(ctx)
	if swaps {
		if err := m.awaitTakeover(ctx); err != nil {
			return api.WithHint(err, goOn)
		}
	} else if misplaced, err := m.misplaced(ctx); err != nil {
		return err
	} else if misplaced {
		return m.refuseLine(ctx)
	}
	staying, _, err := m.locate()
	if err != nil {
		return api.WithHint(err, goOn)
	}
	err = m.enter(ctx, swaps)
	hasEntered, complete := err == nil, false
	if hasEntered {
		complete, err = m.serve(ctx, !m.KeepVRRP)
	}
	hasStoppedOnlyServer := swaps && slices.ContainsFunc(staying, m.barred)
	switch {
	case err != nil && hasStoppedOnlyServer && m.failsToServe(ctx):
		m.step("going back to %s, because no other machine can serve its addresses", m.old.Unit)
		return errors.Join(err, m.goBack(context.WithoutCancel(ctx), false))
	case !hasEntered && swaps && m.failsToJoin(ctx):
		m.step("going back to %s, because this node has not entered the cluster, and could not take over", m.old.Unit)
		err = api.WithHint(err, fmt.Sprintf(`fix that; then run "raftvip node remove NODE" for this machine on %s, and "raftvip migrate" there for a new line`, hostOf(m.Peer)))
		return errors.Join(m.restore(context.WithoutCancel(ctx)), err)
	case err != nil:
		return api.WithHint(err, goOn)
	}
	return api.WithHint(m.conclude(ctx, complete), goOn)
}

// failsToJoin reports whether the site has no standby since the swap. keepalived can be one again, because the cluster
// speaks VRRP until this node votes. Only an invitation of migrate shows that it did so before.
func (m *Migration) failsToJoin(ctx context.Context) bool {
	return ctx.Err() == nil && m.invited.digest != "" && !m.votes(ctx)
}

// votes reports whether this machine's daemon answers, and knows itself as a voter.
func (m *Migration) votes(ctx context.Context) bool {
	var st api.Status
	return m.Call(ctx, api.PathStatus, struct{}{}, &st) == nil && self(st).Role == "voter"
}

// failsToServe reports whether raftvip has failed to take keepalived's place. A daemon whose start was only not awaited has not.
func (m *Migration) failsToServe(ctx context.Context) bool {
	st, err := m.status(context.WithoutCancel(ctx))
	if err != nil {
		return true
	}
	wasInterrupted := ctx.Err() != nil
	return !wasInterrupted && errors.Join(fit(st), served(st)) != nil
}

// misplaced reports whether a machine that runs raftvip has got a line for a further machine, and not its own once more.
// It refuses the line of another cluster.
func (m *Migration) misplaced(ctx context.Context) (bool, error) {
	st, err := m.status(ctx)
	if err != nil {
		return false, api.WithHint(err, goOn)
	}
	var unused []api.Token
	if err := m.Call(ctx, api.PathTokens, struct{}{}, &unused); err != nil {
		return false, api.WithHint(err, goOn)
	}
	token, err := pki.ParseToken(m.invited.token)
	stillUnused := err == nil && slices.ContainsFunc(unused, func(t api.Token) bool { return t.ID == token.ID })
	printedHere := m.Peer == st.Node.Address || m.Peer == hostOf(st.Node.Address) || m.Peer == st.Node.Name
	if stillUnused || printedHere {
		return true, nil
	}
	if len(st.Nodes) == 1 {
		return false, api.WithHint(fmt.Errorf("this machine has begun a migration of its own, so it cannot join %s", hostOf(m.Peer)),
			`run "raftvip migrate --undo" here, and paste the line again`)
	}
	return false, nil
}

// refuseLine answers a misplaced line as "raftvip migrate" would, and fails unless no machine is left.
func (m *Migration) refuseLine(ctx context.Context) error {
	m.invited = invitation{}
	if err := m.proceed(ctx, false); err != nil || m.complete {
		return api.WithHint(err, goOn)
	}
	return api.WithHint(errors.New("that line is for another machine: raftvip has already replaced keepalived on this one"), pasteElsewhere)
}

// awaitTakeover waits until keepalived has lost all addresses that the cluster can serve.
func (m *Migration) awaitTakeover(ctx context.Context) error {
	began, shared := time.Now(), false
	// A cluster that has turned VRRP off never preempts, but it serves the addresses too. migrate prints a line only while VRRP is on.
	mayShare := m.invited.digest == "" && !m.old.KeepsAddresses
	err := m.await(ctx, m.Peer+" has taken over the addresses", func() error {
		err := m.vacated(m.barred)
		if err != nil && mayShare && time.Since(began) > takeoverTime(m.file) {
			var unknown error
			shared, unknown = m.servedElsewhere(ctx)
			if shared {
				return nil
			}
			return errors.Join(err, unknown)
		}
		return err
	})
	switch {
	case shared:
		m.tell(notice{loss: "another machine already answers for the addresses; a client that has cached this machine's MAC address follows at that machine's next announcement"})
	case err == nil || ctx.Err() != nil:
		return err
	case m.old.KeepsAddresses:
		return fmt.Errorf("%w; --force cannot stop keepalived here, because it runs with -V", err)
	case !m.Force:
		m.tell(notice{loss: fmt.Sprintf(`if %s has turned VRRP off, "raftvip migrate" there turns it on again`, hostOf(m.Peer))})
		return fmt.Errorf("%w; --force stops keepalived anyway, which costs a VRRP failover", err)
	}
	return nil
}

// servedElsewhere reports whether another machine answers for each instance that should have left this one.
func (m *Migration) servedElsewhere(ctx context.Context) (bool, error) {
	here, _, err := m.locate()
	for _, in := range slices.DeleteFunc(here, m.barred) {
		first := in.Addresses[0]
		if answered, err := m.Host.Answered(ctx, cmp.Or(first.Dev, in.Interface), first.Prefix.Addr()); !answered {
			return false, err
		}
	}
	return err == nil, err
}

// enter starts raftvip as a further node, and returns when it is a full member.
func (m *Migration) enter(ctx context.Context, swaps bool) error {
	if swaps {
		err := m.swap(ctx)
		leavesNoDaemon := err != nil && ctx.Err() != nil && m.retired()
		if leavesNoDaemon { // this machine may be the only one that can serve an address
			err = m.swap(context.WithoutCancel(ctx))
		}
		if err != nil {
			return err
		}
	}
	return m.awaitVote(ctx)
}

func (m *Migration) awaitVote(ctx context.Context) error {
	return m.awaitStatus(ctx, "this node is a full member and can own the addresses", fit)
}

func (m *Migration) stage(ctx context.Context, to config.Stage) error {
	return m.Call(ctx, api.PathReload, api.ReloadRequest{Stage: to}, new(api.ReloadResult))
}

// self returns this node, or the zero value if it is not a member.
func self(st api.Status) (n api.Node) {
	if i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.ID == st.Node.ID }); i >= 0 {
		n = st.Nodes[i]
	}
	return n
}

// others returns the other members that vote and can own addresses.
func others(st api.Status) []api.Node {
	return slices.DeleteFunc(slices.Clone(st.Nodes), func(n api.Node) bool { return n.ID == st.Node.ID || n.Role != "voter" })
}
