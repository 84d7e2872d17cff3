package migrate

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// A notice is something that works under keepalived and would not afterwards. fix prevents that, or is "".
type notice struct{ loss, fix string }

const (
	intoRaftBlock = "into the raft block of " + configfile.DefaultConfigPath + " on both machines"
	noFailover    = "a pair would not fail over when its owner loses power, because "
	orForce       = "or accept the loss with --force"
)

var (
	snmpNotice = notice{
		loss: "keepalived runs with --snmp, and raftvip has no SNMP agent, so the VRRP objects and traps will disappear",
		fix:  `monitor "raftvip status --check" or the metrics instead (docs/monitoring.md)`,
	}
	majorityNotice = notice{
		loss: "with three or more machines, raftvip serves only while a majority of the daemons runs; keepalived needs only one",
		fix:  `automation must not stop two daemons at once, not even on standbys; in Ansible, write "serial: 1"`,
	}
)

func (m *Migration) tell(all ...notice) {
	for _, n := range all {
		fmt.Fprintln(m.Progress, "warning:", n.loss)
		if n.fix != "" {
			fmt.Fprintln(m.Progress, "hint:", n.fix)
		}
		if !m.placedManual && display.CitesManual(n.loss, n.fix) {
			fmt.Fprintln(m.Progress, display.ManualNote)
			m.placedManual = true
		}
	}
}

// checkLosses says what the site would lose, and refuses a loss of failover without --force.
func (m *Migration) checkLosses(ctx context.Context) error {
	present, err := m.Host.Addresses()
	if err != nil {
		return err
	}
	barred := slices.DeleteFunc(slices.Clone(m.file.Instances), func(in *config.Instance) bool { return !m.barred(in) })
	tiebreak, routed := m.tiebreakNotices(ctx)
	if routed != "" && m.forbidsRouted(present) {
		return refuseRouted(routed)
	}
	if err := m.checkStrict(ctx); err != nil {
		return err
	}
	if routed == "" && !m.old.KeepsTimeout {
		m.tell(timeoutNotices(m.file)...)
	}
	if err := m.checkMove(); err != nil {
		return err
	}
	if !m.old.InPlace {
		m.tell(pauseNotices(barred, m.Peer)...)
		m.tell(stopHookNotices(m.file, "will run when keepalived stops", "after this command")...)
	} else {
		m.tell(m.readerNotices()...)
	}
	m.tell(m.hookNotices()...)
	m.tell(keywordNotices(m.file, m.old.Checker != nil)...)
	m.tell(tiebreak...)
	if slices.ContainsFunc(m.Host.Keepalived(), func(p keepalived.Process) bool { return p.VRRP && p.SNMP }) {
		m.tell(snmpNotice)
	}
	if m.KeepVRRP || namesSeveralPeers(m.file, present) {
		m.tell(majorityNotice)
	}
	lost := m.failoverLosses()
	if len(lost) == 0 || m.Force || m.DryRun {
		m.tell(lost...)
		return nil
	}
	m.tell(lost[1:]...) // --force would accept these too
	return state.Refuse(state.CodeSilences, lost[0].fix, "%s; nothing was changed", lost[0].loss)
}

// failoverLosses returns the losses that need --force.
func (m *Migration) failoverLosses() []notice {
	all := append(ahNotices(m.file, m.old.Unit), m.relianceNotices()...)
	if n, lost := lostFailover(m.file, m.Host.Platform()); lost {
		all = append(all, n)
	}
	return all
}

// ahNotices names the lines with which keepalived authenticates by AH.
func ahNotices(c *config.Config, unit string) []notice {
	var lines []string
	for _, in := range c.Instances {
		if in.VRRP == nil || in.VRRP.AHPos.Line == 0 {
			continue
		}
		if ignored := in.VRRP.Version == 3 || in.VRRP.Strict || in.VRRP.HMAC != nil; !ignored {
			lines = append(lines, in.VRRP.AHPos.String())
		}
	}
	if len(lines) == 0 {
		return nil
	}
	// Two keepalived daemons with different types do not hear each other either, so the backup is stopped meanwhile.
	return []notice{{
		loss: strings.Join(lines, ", ") + ": raftvip does not support auth_type AH, so it would not hear keepalived, and both machines would become master",
		fix: fmt.Sprintf(`write "auth_type PASS" on both machines, which sends the password in clear; then run "systemctl stop %[1]s" on the backup, `+
			`"systemctl reload %[1]s" on the master, and "systemctl start %[1]s" on the backup; if no other machine runs keepalived, add --force instead`, unit),
	}}
}

// stopHookNotices names the hooks that keepalived runs when it stops. Nothing in a migration undoes them.
func stopHookNotices(c *config.Config, runs, when string) (all []notice) {
	hooks := []*config.Hook{c.Shutdown.Hook}
	for _, in := range c.Instances {
		hooks = append(hooks, in.Hooks.Stop)
	}
	for _, g := range c.SyncGroups {
		hooks = append(hooks, g.Hooks.Stop)
	}
	for _, h := range hooks {
		if h != nil {
			all = append(all, notice{fmt.Sprintf("%s: %s %s", h.Pos, h.Keyword, runs),
				"if it stops a service that no hook starts, start that service " + when + ", or this machine serves no client"})
		}
	}
	return all
}

// namesSeveralPeers reports whether a unicast_peer block shows a third machine. present are this machine's addresses.
func namesSeveralPeers(c *config.Config, present []netip.Addr) bool {
	return slices.ContainsFunc(staged(c), func(in *config.Instance) bool { return len(otherPeers(in, present)) > 1 })
}

// lostFailover finds a pair whose file demands the tie-breaker lan, although that cannot serve it.
func lostFailover(c *config.Config, cloud machine.Platform) (n notice, lost bool) {
	why := cmp.Or(whyAddressless(c), whyNoLAN(c, cloud))
	if !reliesOnLAN(c) || c.Raft.Tiebreak == "" || why == "" {
		return n, false
	}
	return notice{noFailover + why, fmt.Sprintf("remove the line %s on both machines; %s", c.Raft.TiebreakPos, orForce)}, true
}

// outwaited returns keepalived's timeout if raftvip's default is shorter and applies, and otherwise 0.
func outwaited(c *config.Config) time.Duration {
	if waits := c.KeepalivedTimeout(); c.Raft.HeartbeatPos.Line == 0 && waits > c.Raft.HeartbeatTimeout {
		return waits
	}
	return 0
}

// timeoutNotices warns if a pause that keepalived rides out would now cause a failover. The cluster takes the
// longest timeout of its members, and this machine cannot read their files.
func timeoutNotices(c *config.Config) []notice {
	waits := outwaited(c)
	if waits == 0 {
		return nil
	}
	return []notice{{
		loss: fmt.Sprintf("a pause of the owner of %v now moves the addresses, unless migrate finds a master hook on another machine; keepalived waits at least %v", c.Raft.HeartbeatTimeout, waits),
		fix:  fmt.Sprintf(`if a needless failover costs more than a slow one, write "heartbeat_timeout %v" %s`, waits, intoRaftBlock),
	}}
}
