package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

const (
	ownUnit        = "raftvip.service"
	unitDir        = "/etc/systemd/system"
	defaultPIDFile = "/run/keepalived.pid"
	// recordMark begins the comment of configfile.MigratedPath that has the service.
	recordMark = config.MigrationMark
)

// A service is the keepalived that raftvip replaces, with all that is needed to bring it back.
type service struct {
	Unit    string `json:"unit"`
	File    string `json:"file"`
	Enabled bool   `json:"enabled"`
	// Program is its executable. The record of release 1.2.0 lacks it.
	Program string `json:"program,omitempty"`
	// Checker is the command line with which it stays for its virtual_server blocks, or nil.
	Checker []string `json:"checker,omitempty"`
	// KeepsAddresses is true if it runs with -V.
	KeepsAddresses bool `json:"keeps_addresses,omitempty"`
	// InPlace is true if it is killed when the daemon runs beside it. Otherwise MovesBecause may say why not.
	InPlace      bool   `json:"in_place,omitempty"`
	MovesBecause string `json:"moves_because,omitempty"`
	// Alias is true if its name becomes a name of raftvip's service.
	Alias bool `json:"alias,omitempty"`
	// PIDFile is its PID file, or "" for the default.
	PIDFile string `json:"pid_file,omitempty"`
	// Dependents are the running services that systemd stops with it.
	Dependents []string `json:"dependents,omitempty"`
	// Migration is what the daemon reads.
	config.Migration
}

var errNoKeepalived = errors.New("no keepalived or hapee-vrrp runs VRRP on this machine")

// choose picks the keepalived to replace. host is the short host name.
func choose(running []keepalived.Process, host string) (p keepalived.Process, err error) {
	const byHand = `see "By hand" in docs/migration-reference.md`
	running = slices.DeleteFunc(running, func(p keepalived.Process) bool { return !p.VRRP })
	if len(running) == 0 {
		return p, api.WithHint(errNoKeepalived, `start it first, or set up a new cluster with "raftvip init"`)
	}
	switch p = running[0]; {
	case len(running) > 1:
		err = fmt.Errorf("%d keepalived daemons run on this machine", len(running))
	case p.Root != "":
		err = fmt.Errorf("%s (process %d) runs in a container", p.Name, p.PIDs[0])
	case len(p.OtherFiles) > 0:
		return p, api.WithHint(fmt.Errorf("%s has no -f, and may have read %s or %s", p.Name, p.File, p.OtherFiles[0]), "move the unused file away, or add -f FILE to its service")
	case p.Unit == "":
		err = fmt.Errorf("%s (process %d) is not a systemd service", p.Name, p.PIDs[0])
	case p.ConfigID != "" && p.ConfigID != host:
		err = fmt.Errorf("%s runs with the configuration ID %q, and raftvip would use the host name", p.Name, p.ConfigID)
	case !filepath.IsAbs(p.File) || strings.ContainsAny(p.File, " \t\n\"#!$*?[{\\"):
		err = fmt.Errorf("the path %q cannot be used in an include line", p.File)
	default:
		return p, nil
	}
	return p, api.WithHint(err, byHand)
}

// conf returns the content of configfile.MigratedPath.
func (m *Migration) conf() []byte {
	record, _ := json.Marshal(m.old) // strings and flags always encode
	text := "# Written by \"raftvip migrate\", and removed by \"raftvip migrate --undo\".\n" +
		"# raftvip starts from this file while it exists. Edit the files that it includes.\n" + recordMark + string(record) + "\n"
	if m.separate {
		text += "raft {\n    ownership separate\n}\n"
	}
	if m.withOwn {
		text += "include " + m.Host.Path(configfile.DefaultConfigPath) + "\n"
	}
	return []byte(text + "includem " + m.old.File + "\n")
}

func (m *Migration) confPath() string { return m.Host.Path(configfile.MigratedPath) }

// resume loads what an earlier run has recorded, and reports whether there was one.
func (m *Migration) resume() (begun bool, err error) {
	text, err := os.ReadFile(m.confPath())
	if err != nil {
		return false, ignoreMissing(err)
	}
	m.old, err = recorded(text)
	if err != nil {
		err = fmt.Errorf("%s: the line %q is missing or damaged: %w", configfile.MigratedPath, recordMark, err)
		return false, api.WithHint(err, `copy that file from the other machine, or see "A damaged migrated.conf" in docs/migration-reference.md`)
	}
	return true, m.load(text)
}

// recorded returns the service in the content of configfile.MigratedPath.
func recorded(conf []byte) (s service, err error) {
	_, record, _ := strings.Cut(string(conf), recordMark)
	err = json.NewDecoder(strings.NewReader(record)).Decode(&s)
	return s, err
}

// InheritedPIDFile returns the PID file of the service whose name raftvip has taken, or "". Scripts send
// their signals by it. root is "/".
func InheritedPIDFile(root fs.FS) string {
	conf, _ := fs.ReadFile(root, configfile.MigratedPath[1:])
	s, err := recorded(conf)
	if err != nil { // an operator may have made the link
		s = service{Unit: "keepalived.service"}
	}
	if target, _ := fs.ReadLink(root, filepath.Join(unitDir[1:], s.Unit)); filepath.Base(target) != ownUnit {
		return ""
	}
	return cmp.Or(s.PIDFile, defaultPIDFile)
}

// override returns the path of the one file that migrate gives to systemd.
func (m *Migration) override() string {
	if m.old.Alias {
		return filepath.Join(m.Host.Path(unitDir), m.old.Unit)
	}
	return filepath.Join(m.Host.Path(unitDir), m.old.Unit+".d", keepalived.BlockingDropIn)
}

// dropIn keeps the service from speaking VRRP, even if a package upgrade or a script starts it.
func (s service) dropIn() string {
	const head = "# raftvip has the virtual addresses. \"raftvip migrate --undo\" removes this file.\n"
	if s.Checker == nil {
		return head + "[Unit]\nAssertPathExists=!" + configfile.MigratedPath + "\n"
	}
	return head + "[Service]\nExecStart=\nExecStart=" + commandLine(s.Checker) + "\n"
}

// commandLine quotes a command for a unit file.
func commandLine(argv []string) string {
	var words []string
	for _, word := range argv {
		words = append(words, strings.NewReplacer("%", "%%", "$", "$$").Replace(strconv.Quote(word)))
	}
	return strings.Join(words, " ")
}

// retired reports whether the service has been stopped for good.
func (m *Migration) retired() bool { return exists(m.override()) }

// oldSpeaksVRRP reports whether the service runs, and not only for its virtual_server blocks.
func (m *Migration) oldSpeaksVRRP() bool { return len(m.oldPIDs()) > 0 }

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// retire takes VRRP away from the service. It can be repeated.
func (m *Migration) retire(ctx context.Context) error {
	s := m.old
	if !m.retired() {
		verb := "stopping"
		if s.InPlace {
			verb = "disabling" // it has ended
		}
		m.step("%s %s", verb, s.Unit)
		stop := []string{"disable", "--now", s.Unit}
		if s.Checker != nil {
			stop = []string{"stop", s.Unit}
		}
		if err := m.systemctl(ctx, stop...); err != nil {
			return err
		}
	}
	// With an alias, that drop-in would apply to raftvip.
	if err := ignoreMissing(os.Remove(m.runtimeDropIn())); err != nil {
		return err
	}
	if !m.retired() {
		if err := m.writeOverride(ctx); err != nil {
			return err
		}
	}
	if err := m.systemctl(ctx, "daemon-reload"); err != nil || s.Checker == nil {
		return err
	}
	m.step("starting %s with --check", s.Unit)
	return m.systemctl(ctx, "start", s.Unit)
}

func (m *Migration) writeOverride(ctx context.Context) error {
	if !m.old.Alias {
		return write(m.override(), []byte(m.old.dropIn()))
	}
	target, err := m.property(ctx, ownUnit, "FragmentPath")
	if err == nil && m.running(ctx) {
		err = errors.Join(m.freeName(ctx), m.passPIDFile(ctx))
	}
	if err != nil {
		return err
	}
	return os.Symlink(target, m.override())
}

// removeOverride leaves anything but the link in the place of an alias, which is not ours.
func (m *Migration) removeOverride() error {
	if target, _ := os.Readlink(m.override()); m.old.Alias && filepath.Base(target) != ownUnit {
		return nil
	}
	return ignoreMissing(os.Remove(m.override()))
}

func (m *Migration) property(ctx context.Context, unit, name string) (string, error) {
	return m.Systemctl(ctx, "show", "--value", "--property", name, unit)
}

func (m *Migration) systemctl(ctx context.Context, args ...string) error {
	_, err := m.Systemctl(ctx, args...)
	return err
}

func write(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := atomicfile.WriteDurably(path, content, 0o644); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(filepath.Dir(path))) // the file's directory may be new
}

// syncUnits makes the choice of the service survive a power loss, which systemctl does not.
func (m *Migration) syncUnits() (err error) {
	for _, dir := range []string{".", "multi-user.target.wants", m.old.Unit + ".d"} {
		err = errors.Join(err, ignoreMissing(atomicfile.SyncDir(filepath.Join(m.Host.Path(unitDir), dir))))
	}
	return err
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
