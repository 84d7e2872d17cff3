package keepalived

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// BlockingDropIn is the name of the drop-in with which "raftvip migrate" keeps a service from speaking VRRP.
const BlockingDropIn = "zz-raftvip-migrate.conf"

const unitDir = "/etc/systemd/system"

var (
	// packagedUnits are the services of keepalived's packages and of HAProxy Enterprise.
	packagedUnits = []string{"keepalived.service", "hapee-extras-vrrp.service"}
	commandLine   = regexp.MustCompile(`argv\[\]=(.*?) ; `)
	assignment    = regexp.MustCompile(`(?m)^[ \t]*(\w+)=(.*)`)
	// shownVariable matches one assignment in the property Environment, which quotes those with spaces.
	shownVariable = regexp.MustCompile(`"(\w+)=([^"]*)"|(\w+)=(\S*)`)
	blockedBy     = regexp.MustCompile(`(?m)^AssertPathExists=!(.*)`)
)

// Services finds the keepalived services of a machine that do not run.
type Services struct {
	// Root is where the machine's files are, which is "/" outside tests.
	Root      string
	Systemctl func(ctx context.Context, args ...string) (string, error)
}

// A Warning says what will happen, and what prevents it.
type Warning struct{ Text, Fix string }

// A unit has the properties of a service that decide what it does at the next boot.
type unit struct {
	name            string
	enabled, active bool
	command         string
	variables       map[string]string
	variableFiles   []string
}

// AtNextBoot warns of each stopped service that is enabled, and whose VRRP part will manage one of the addresses.
// Rival covers a service that runs.
func (s Services) AtNextBoot(ctx context.Context, addresses []netip.Addr) (all []Warning) {
	if len(addresses) == 0 {
		return nil
	}
	const properties = "--property=Id,UnitFileState,ActiveState,ExecStart,Environment,EnvironmentFiles"
	shown, err := s.Systemctl(ctx, append([]string{"show", properties}, packagedUnits...)...)
	if err != nil {
		return []Warning{{fmt.Sprintf("cannot find out whether keepalived starts at the next boot: %s", err), "run: systemctl is-enabled keepalived"}}
	}
	for block := range strings.SplitSeq(shown, "\n\n") {
		// After "migrate --keep-name" the name is raftvip's, and systemd shows raftvip's own.
		u := parseUnit(block)
		waitsForBoot := u.enabled && !u.active
		if !slices.Contains(packagedUnits, u.name) || !waitsForBoot || s.blocked(u.name) {
			continue
		}
		if w, rivals := s.judge(u, addresses); rivals {
			all = append(all, w)
		}
	}
	return all
}

// parseUnit reads what "systemctl show" prints for one unit.
func parseUnit(block string) unit {
	u := unit{variables: make(map[string]string)}
	for line := range strings.SplitSeq(block, "\n") {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "Id":
			u.name = value
		case "UnitFileState":
			u.enabled = value == "enabled"
		case "ActiveState":
			u.active = value == "active"
		case "ExecStart":
			if m := commandLine.FindStringSubmatch(value); m != nil {
				u.command = m[1]
			}
		case "Environment":
			for _, m := range shownVariable.FindAllStringSubmatch(value, -1) {
				u.variables[m[1]+m[3]] = m[2] + m[4]
			}
		case "EnvironmentFiles":
			path, _, _ := strings.Cut(value, " (")
			u.variableFiles = append(u.variableFiles, path)
		}
	}
	return u
}

// blocked reports whether migrate's drop-in takes VRRP from a service. It reads the disk, because systemd may not have loaded a copied file.
func (s Services) blocked(name string) bool {
	dropIn, err := os.ReadFile(filepath.Join(s.Root, unitDir, name+".d", BlockingDropIn))
	if err != nil {
		return false
	}
	condition := blockedBy.FindSubmatch(dropIn)
	if condition == nil {
		return true // the drop-in adds --check
	}
	_, err = os.Stat(filepath.Join(s.Root, string(condition[1])))
	return !errors.Is(err, fs.ErrNotExist)
}

// judge reports whether a unit's command will manage one of the addresses.
func (s Services) judge(u unit, addresses []netip.Addr) (Warning, bool) {
	for _, path := range u.variableFiles {
		text, _ := os.ReadFile(filepath.Join(s.Root, path)) // the packages' files are optional
		for _, m := range assignment.FindAllStringSubmatch(string(text), -1) {
			u.variables[m[1]] = strings.Trim(strings.TrimSpace(m[2]), `"'`)
		}
	}
	argv := strings.Fields(os.Expand(u.command, func(name string) string { return u.variables[name] }))
	if len(argv) == 0 {
		return Warning{}, false
	}
	p, isDaemon := parse(filepath.Base(argv[0]), argv)
	if !isDaemon || !p.VRRP {
		return Warning{}, false
	}
	p.findFile(argv[0], s.Root)
	file := filepath.Join(s.Root, p.File)
	managed, _ := p.manages(file, addresses)
	text := fmt.Sprintf("%s is stopped but enabled, so after the next boot it manages %s (%s) beside raftvip", u.name, managed, p.File)
	c, _ := config.Load(file, config.Options{ConfigID: p.ConfigID})
	return Warning{text, remedy(u.name, p, c, addresses)}, managed != ""
}

// remedy keeps the rest of keepalived's work. c is nil if raftvip cannot load the file.
func remedy(name string, p Process, c *config.Config, addresses []netip.Addr) string {
	hasOthers := func(in *config.Instance) bool {
		return slices.ContainsFunc(in.Addresses, func(a config.Address) bool { return !slices.Contains(addresses, a.Prefix.Addr()) })
	}
	switch {
	case c != nil && slices.ContainsFunc(c.Instances, hasOthers):
		return fmt.Sprintf("if keepalived must serve its other addresses, give it a file without those of the cluster; otherwise run: systemctl disable %s", name)
	case c != nil && p.LVS && len(c.VirtualServers) > 0:
		return fmt.Sprintf("add --check to the options of %s, so that it runs only its virtual_server blocks", name)
	}
	return "run: systemctl disable " + name
}

// BlockingDropIns lists the drop-ins that "raftvip migrate" has written below a root.
func BlockingDropIns(root string) []string {
	paths, _ := filepath.Glob(filepath.Join(root, unitDir, "*.service.d", BlockingDropIn)) // the pattern is valid
	return paths
}
