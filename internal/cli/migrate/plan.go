package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// survey finds keepalived and reads its file. It changes nothing.
func (m *Migration) survey(ctx context.Context) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	host, _, _ = strings.Cut(host, ".")
	p, err := choose(m.Host.Keepalived(), host)
	if w, found := keepalived.Unprivileged(m.Host.UnprivilegedKeepalived()); found && errors.Is(err, errNoKeepalived) {
		return api.WithHint(errors.New(w.Text), w.Fix)
	}
	if err != nil {
		return err
	}
	// A keepalived that was started from a shell is in the service of sshd or cron.
	main, err := m.property(ctx, p.Unit, "MainPID")
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(p.PIDs, func(pid int) bool { return strconv.Itoa(pid) == main }) {
		return api.WithHint(fmt.Errorf("%s (process %d) is not the main process of %s", p.Name, p.PIDs[0], p.Unit), "run it as a service of its own first")
	}
	enabled, err := m.isEnabled(ctx, p.Unit)
	if err != nil {
		return err
	}
	m.old = service{Unit: p.Unit, File: p.File, Enabled: enabled, Alias: m.KeepName, PIDFile: p.PIDFile, KeepsAddresses: p.KeepsAddresses}
	m.old.Program, m.old.Umask = p.Argv[0], p.Umask
	invalid := m.readFiles()
	// The additions come before that error, because the file can fail for lack of a variable.
	if err := cmp.Or(m.tellAdditions(ctx), invalid); err != nil {
		return err
	}
	m.old.KeepsTimeout = slices.ContainsFunc(m.file.Instances, m.file.HasMasterHook)
	if err := m.chooseOwnership(); err != nil {
		return err
	}
	if p.LVS && len(m.file.VirtualServers) > 0 {
		m.old.Checker = append(slices.DeleteFunc(p.Argv, func(a string) bool { return a == "-P" || a == "--vrrp" }), "--check")
	}
	if m.member() {
		return api.WithHint(errors.New("this machine already belongs to a raftvip cluster"), `see "raftvip status"; to start afresh, run: raftvip reset`)
	}
	if err := m.checkAlias(ctx); err != nil {
		return err
	}
	m.old.MovesBecause, err = m.whyMoves(ctx)
	if err != nil {
		return err
	}
	m.old.InPlace = m.old.MovesBecause == ""
	return m.checkTies(ctx)
}

// readFiles loads keepalived's file together with raftvip's own.
func (m *Migration) readFiles() error {
	if path := m.Host.Path(configfile.DefaultConfigPath); exists(path) {
		own, _, err := configfile.Settings{ConfigPath: path}.LoadConfig()
		if err != nil {
			return err
		}
		// raftvip's file may be a copy of keepalived's, which would define each instance twice.
		m.withOwn = len(own.Instances) == 0
		if !m.withOwn {
			fmt.Fprintf(m.Progress, "warning: %s has instances of its own, and will not be read any more\n", path)
		}
	}
	return m.load(m.conf())
}

// load reads the configuration as the daemon will.
func (m *Migration) load(text []byte) error {
	c, diags := config.LoadBytes(configfile.MigratedPath, text, config.System(config.Options{Stage: config.StageBeside, KeepsName: m.old.Alias}))
	if c == nil {
		return api.WithHint(&configfile.ConfigError{Diagnostics: diags}, `nothing was changed; "Reading the file" in docs/migration-reference.md lists what raftvip refuses`)
	}
	if len(c.Instances) == 0 {
		return fmt.Errorf("%s has no vrrp_instance", m.old.File)
	}
	m.file = c
	return nil
}

// checkAlias refuses --keep-name where it would replace a file or change raftvip's service.
func (m *Migration) checkAlias(ctx context.Context) error {
	if !m.old.Alias {
		return nil
	}
	dropIns, err := m.intrusiveDropIns(ctx)
	switch {
	case err != nil:
		return err
	case m.old.Checker != nil:
		err = errors.New("it must go on running the virtual_server blocks")
	case m.retired():
		err = fmt.Errorf("%s exists", m.override())
	case len(dropIns) > 0:
		err = fmt.Errorf("its drop-ins would apply to raftvip, and do more than order the unit: %s", strings.Join(dropIns, " "))
	default:
		return nil
	}
	return api.WithHint(fmt.Errorf("raftvip cannot take the name of %s: %w", m.old.Unit, err), "omit --keep-name")
}

// intrusiveDropIns returns keepalived's own drop-ins, without those that only order the unit.
func (m *Migration) intrusiveDropIns(ctx context.Context) (found []string, _ error) {
	paths, err := m.property(ctx, m.old.Unit, "DropInPaths")
	for _, path := range strings.Fields(paths) {
		if !strings.Contains(path, m.old.Unit+".d/") { // one for all services applies to raftvip anyway
			continue
		}
		if text, err := os.ReadFile(m.Host.Path(path)); err != nil || !onlyOrders(string(text)) {
			found = append(found, path)
		}
	}
	return found, err
}

// onlyOrders reports whether a drop-in leaves alone what a service runs, and when it stops.
func onlyOrders(dropIn string) bool {
	for line := range strings.Lines(strings.ReplaceAll(dropIn, "\\\n", " ")) {
		key, _, assigns := strings.Cut(strings.TrimSpace(line), "=")
		isSetting := assigns && !strings.HasPrefix(key, "#") && !strings.HasPrefix(key, ";")
		if isSetting && !slices.Contains([]string{"After", "Before", "Wants", "Description", "Documentation"}, strings.TrimSpace(key)) {
			return false
		}
	}
	return true
}

// member reports whether this machine has an identity in a cluster.
func (m *Migration) member() bool {
	_, err := os.Stat(filepath.Join(m.Host.Path(m.file.Raft.DataDir), "node.json"))
	return err == nil
}

// printPlan says what Run will do.
func (m *Migration) printPlan() {
	s := m.old
	fmt.Fprintf(m.Out, "%s runs %s. raftvip will read that file, and not change it.\n", s.Unit, s.File)
	item := func(format string, args ...any) { fmt.Fprintf(m.Out, "  - "+format+"\n", args...) }
	item("write %s", configfile.MigratedPath)
	if m.separate {
		item("set ownership separate there, so that each instance or sync group has its own owner, as under keepalived")
	}
	switch {
	case m.Peer != "" && s.InPlace:
		item("join %s", m.Peer)
	case m.Peer != "":
		item("join %s, which takes over the addresses that it can serve", m.Peer)
	}
	ends := "stop"
	if s.InPlace {
		item("start raftvip beside %s, and let it continue in the same state: no address moves, and no hook runs", s.Unit)
		ends = "kill"
	}
	switch {
	case s.Checker != nil:
		item("restart %s with --check, for the virtual_server blocks only (%s)", s.Unit, m.override())
		item("fix its command line in that file, so that its options in /etc/default or /etc/sysconfig no longer apply")
	case s.Alias:
		item("%s and disable %s, and give its name to raftvip (%s)", ends, s.Unit, m.override())
	default:
		item("%s and disable %s, and keep it from starting (%s)", ends, s.Unit, m.override())
	}
	switch {
	case m.Peer == "":
		item("let raftvip speak VRRP with the other machine")
	case m.KeepVRRP:
		item("let the cluster go on speaking VRRP")
	default:
		item("turn VRRP off unless a further keepalived is found; add --keep-vrrp if you know of one")
	}
	if m.file.Raft.Tiebreak == "" && !m.KeepVRRP {
		item("give the finished pair the tie-breaker %s", m.expectedTiebreak())
	}
	if waits := outwaited(m.file); waits > 0 && s.KeepsTimeout {
		item(`keep keepalived's timeout of %v, so that a short pause runs no master hook; for a faster failover, afterwards run "raftvip set --timeout %v"`,
			waits, m.file.Raft.HeartbeatTimeout)
	}
	for _, w := range m.file.Warnings {
		if s.Checker == nil || !slices.Contains(m.file.VirtualServers, w.Pos) {
			fmt.Fprintln(m.Progress, w)
		}
	}
	if n := len(m.file.Instances); n > 1 && m.file.Raft.OwnershipPos.Line == 0 {
		fmt.Fprintf(m.Out, "One machine will own all %d instances, unless %s says ownership separate.\n", n, configfile.DefaultConfigPath)
	}
	if s.Alias {
		fmt.Fprintf(m.Out, "Upgrading the package of %s will restart raftvip, and removing it will stop raftvip.\n", s.Unit)
		fmt.Fprintf(m.Out, "Before you remove that package, in a root shell, run: rm %s && systemctl daemon-reload\n", m.override())
		fmt.Fprintf(m.Out, "That ends the second name, so keep the package while a script names %s, and first copy the drop-ins that you need to raftvip.service.d.\n", s.Unit)
	} else {
		fmt.Fprintf(m.Out, "A script that stops or reloads %s will no longer move an address.\n", s.Unit)
	}
}

// isEnabled reports whether "systemctl enable" would restore what a unit does at a boot. The unit of an init script is
// "generated" in either case.
func (m *Migration) isEnabled(ctx context.Context, unit string) (bool, error) {
	fileState, err := m.property(ctx, unit, "UnitFileState")
	if err != nil || fileState != "generated" {
		return fileState == "enabled", err
	}
	wantedBy, err := m.property(ctx, unit, "WantedBy")
	return wantedBy != "", err
}
