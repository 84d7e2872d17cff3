// Package migrate replaces a running keepalived with raftvip, and brings it back.
//
// The backup goes first, and becomes a cluster of one node that speaks VRRP. When the master joins,
// that node preempts it (configfile.StageIn), so keepalived is only ever stopped as a backup, unless
// a check ties an address to its machine. Every step can be repeated, and an interrupted command
// continues when it is run again.
package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// Options are the operator's choices.
type Options struct {
	// Peer is the machine that went first, and Token is what it printed. Both are "" on that machine.
	Peer, Token string
	// Force accepts a gap, and the loss of failover.
	Force                      bool
	DryRun, KeepName, KeepVRRP bool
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
	Enrol func(ctx context.Context, token string) error

	old     service
	file    *config.Config
	invited invitation
	// withOwn and separate say what configfile.MigratedPath has beside keepalived's file.
	withOwn, separate bool
}

const goOn = `"raftvip doctor" may show the cause; repeat this command to continue, or go back with "raftvip migrate --undo"`

// Run replaces keepalived.
func (m *Migration) Run(ctx context.Context) error {
	m.invited = parseInvitation(m.Token)
	begun, err := m.resume()
	if err == nil && !begun {
		err = m.survey(ctx)
	}
	if err != nil {
		return err
	}
	if !m.retired() && !m.running(ctx) {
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
		m.printPlan()
	}
	if m.DryRun {
		fmt.Fprintln(m.Out, "dry run; nothing was changed")
		return nil
	}
	if err := m.enrol(ctx); err != nil {
		return err
	}
	if m.Peer != "" {
		return m.second(ctx)
	}
	// After an earlier swap the cluster may have turned VRRP off, so only this run's swap is rolled back.
	swaps := m.oldSpeaksVRRP() && !m.running(ctx)
	switch err := m.first(ctx); {
	case err == nil:
		return m.invite(ctx)
	case swaps:
		return errors.Join(err, m.restore(ctx)) // the master has no backup meanwhile
	default:
		return api.WithHint(err, goOn)
	}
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
	staying, _, err := m.locate()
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
		`run "raftvip migrate" on the backup first; if each machine serves some address, --force accepts a gap of some seconds`,
		"this machine serves %s, and stopping %s would interrupt that", addr, m.old.Unit)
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
		return m.Enrol(ctx, token)
	}
	if err := write(m.confPath(), m.conf()); err != nil {
		return err
	}
	if err := m.Enrol(ctx, token); err != nil {
		return errors.Join(err, os.Remove(m.confPath()))
	}
	return nil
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

// invite prints the command for the next machine.
func (m *Migration) invite(ctx context.Context) error {
	st, err := m.status(ctx)
	if err != nil {
		return err
	}
	m.tell(m.roleNotices(st)...)
	if len(st.VRRP) == 0 {
		fmt.Fprintln(m.Out, "The migration is complete.")
		return nil
	}
	var token api.Token
	if err := m.Call(ctx, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, &token); err != nil {
		return err
	}
	next, barred := invitation{token: token.Text, digest: digest(m.file), naming: namingOf(m.file)}, barredOn(m.file, append(others(st), self(st)))
	for _, in := range barred {
		next.barred = append(next.barred, numberOf(m.file, in))
	}
	m.tell(append(pauseNotices(barred, st.Node.Name), visitNotices(self(st))...)...)
	flags := ""
	if m.Force && len(m.failoverLosses()) > 0 {
		flags = " --force"
	}
	if m.old.Alias {
		flags += " --keep-name"
	}
	fmt.Fprintf(m.Out, "\nraftvip has replaced %s here, and speaks VRRP. Within 1h, on the next machine:\n\n    echo %s | raftvip migrate %s --token-file -%s\n\n",
		m.old.Unit, next, st.Node.Address, flags)
	return nil
}

// second waits until the cluster has the addresses, and makes this machine a node of it.
func (m *Migration) second(ctx context.Context) error {
	swaps := !m.running(ctx)
	if swaps {
		if err := m.awaitTakeover(ctx); err != nil {
			return api.WithHint(err, goOn)
		}
	}
	staying, _, err := m.locate()
	if err != nil {
		return api.WithHint(err, goOn)
	}
	switch err := m.enter(ctx, swaps); {
	case err != nil && swaps && slices.ContainsFunc(staying, m.barred):
		m.step("going back to %s, because no other machine can serve its addresses", m.old.Unit)
		return errors.Join(err, m.goBack(ctx, false))
	case err != nil:
		return api.WithHint(err, goOn)
	case m.KeepVRRP:
		return api.WithHint(m.invite(ctx), goOn)
	}
	st, err := m.status(ctx)
	if err != nil {
		return api.WithHint(err, goOn)
	}
	m.tell(m.roleNotices(st)...)
	if len(others(st)) > 1 {
		m.tell(majorityNotice)
	}
	fmt.Fprintf(m.Out, "\nThe migration is complete. After an edit of %s, run: raftvip reload\n", m.old.File)
	if cloud := m.Host.Platform(); reliesOnLAN(m.file) && suitsDriver(m.file, cloud) {
		fmt.Fprintf(m.Out, "To let the provider's API move the addresses, follow %s, and run: raftvip set --cloud %s\n", cloud.Page(), cloud.Driver())
	}
	return nil
}

// awaitTakeover waits until keepalived has lost all addresses that the cluster can serve.
func (m *Migration) awaitTakeover(ctx context.Context) error {
	switch err := m.await(ctx, m.Peer+" has taken over the addresses", func() error { return m.vacated(m.barred) }); {
	case err != nil && m.old.KeepsAddresses:
		return fmt.Errorf("%w; --force cannot stop keepalived here, because it runs with -V", err)
	case err != nil && !m.Force:
		return fmt.Errorf("%w; --force stops keepalived anyway, which costs a VRRP failover", err)
	}
	return nil
}

// enter starts raftvip as a further node, and returns when the cluster serves every address.
func (m *Migration) enter(ctx context.Context, swaps bool) error {
	if swaps {
		if err := m.swap(ctx); err != nil {
			return err
		}
	}
	if err := m.awaitStatus(ctx, "this node votes and can own the addresses", fit); err != nil {
		return err
	}
	if !m.KeepVRRP {
		if err := m.await(ctx, "VRRP is off", func() error { return m.stage(ctx, config.StageDone) }); err != nil {
			return err
		}
	}
	return m.awaitStatus(ctx, "every address is served", served)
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
