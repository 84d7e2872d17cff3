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
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

// BlockingDropIn is the name of the drop-in with which "raftvip migrate" keeps a service from speaking VRRP.
const BlockingDropIn = "zz-raftvip-migrate.conf"

const unitDir = "/etc/systemd/system"

var (
	// packagedUnits are the services of keepalived's packages and of HAProxy Enterprise.
	packagedUnits = []string{"keepalived.service", "hapee-extras-vrrp.service"}
	commandLine   = regexp.MustCompile(`argv\[\]=(.*?) ; `)
	blockedBy     = regexp.MustCompile(`(?m)^AssertPathExists=!(.*)`)
)

// Services finds the keepalived services of a machine that do not run.
type Services struct {
	// Root is where the machine's files are, which is "/" outside tests.
	Root string
}

// A Warning says what will happen, and what prevents it.
type Warning struct{ Text, Fix string }

// A unit has the properties of a service that decide what it does at the next boot.
type unit struct {
	name, fileState string
	active          bool
	command         string
	// wantedBy includes the units that require, bind or uphold this one.
	wantedBy []string
}

// startsAtBoot also holds for the unit of an init script, and for one that another unit starts.
func (u unit) startsAtBoot() bool {
	switch u.fileState {
	case "enabled":
		return true
	case "masked", "enabled-runtime":
		return false
	}
	return len(u.wantedBy) > 0
}

// enablesItself is false for a unit that starts only as the dependency of another.
func (u unit) enablesItself() bool { return u.fileState == "enabled" || u.fileState == "generated" }

// howToDisable returns the step that ends startsAtBoot.
func (u unit) howToDisable() string {
	if u.enablesItself() {
		return "run: systemctl disable " + u.name
	}
	return fmt.Sprintf("remove %s from the dependencies of %s", u.name, strings.Join(u.wantedBy, " and "))
}

// AtNextBoot warns of each stopped service that starts at a boot, and whose VRRP part will manage one of the addresses.
// Rival covers a service that runs.
func (s Services) AtNextBoot(ctx context.Context, addresses []netip.Addr) (all []Warning) {
	if len(addresses) == 0 {
		return nil
	}
	const properties = "--property=Id,UnitFileState,ActiveState,ExecStart,WantedBy,RequiredBy,BoundBy,UpheldBy"
	shown, err := systemctl.Run(ctx, append([]string{"show", properties}, packagedUnits...)...)
	if err != nil {
		return []Warning{cannotTell("keepalived", err)}
	}
	for block := range strings.SplitSeq(shown, "\n\n") {
		// After "migrate --keep-name" the name is raftvip's, and systemd shows raftvip's own.
		u := parseUnit(block)
		waitsForBoot := u.startsAtBoot() && !u.active
		if !slices.Contains(packagedUnits, u.name) || !waitsForBoot || s.blocked(u.name) {
			continue
		}
		env, err := systemctl.Environment(ctx, u.name, "")
		if err != nil {
			all = append(all, cannotTell(u.name, err))
		} else if w, rivals := s.judge(u, expand(u.command, env), addresses); rivals {
			all = append(all, w)
		}
	}
	return all
}

func cannotTell(unit string, err error) Warning {
	return Warning{fmt.Sprintf("cannot find out what %s does at the next boot: %s", unit, err), "run: systemctl is-enabled " + unit}
}

// expand returns the words of a unit's command. env is as systemctl.Environment returns it.
func expand(command string, env []string) []string {
	return strings.Fields(os.Expand(command, func(name string) string {
		for _, pair := range slices.Backward(env) {
			if value, found := strings.CutPrefix(pair, name+"="); found {
				return value
			}
		}
		return ""
	}))
}

// parseUnit reads what "systemctl show" prints for one unit.
func parseUnit(block string) (u unit) {
	for line := range strings.SplitSeq(block, "\n") {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "Id":
			u.name = value
		case "UnitFileState":
			u.fileState = value
		case "WantedBy", "RequiredBy", "BoundBy", "UpheldBy":
			u.wantedBy = append(u.wantedBy, systemctl.Words(value)...)
		case "ActiveState":
			u.active = value == "active"
		case "ExecStart":
			if m := commandLine.FindStringSubmatch(value); m != nil {
				u.command = m[1]
			}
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
func (s Services) judge(u unit, argv []string, addresses []netip.Addr) (Warning, bool) {
	if len(argv) == 0 {
		return Warning{}, false
	}
	p, isDaemon := parse(filepath.Base(argv[0]), argv)
	if !isDaemon || !p.VRRP {
		return Warning{}, false
	}
	p.findFile(argv[0], s.Root)
	file := config.LoadOutline(filepath.Join(s.Root, p.File), config.Options{ConfigID: p.ConfigID})
	managed, found := firstShared(file, addresses)
	text := fmt.Sprintf("%s is stopped but enabled, so after the next boot it manages %s (%s) beside raftvip", u.name, managed, p.File)
	if !u.enablesItself() {
		text = fmt.Sprintf("%s is stopped, but %s may start it at the next boot; it then manages %s (%s) beside raftvip", u.name, strings.Join(u.wantedBy, " or "), managed, p.File)
	}
	return Warning{text, remedy(u, p, file, addresses)}, found
}

// remedy keeps the rest of keepalived's work.
func remedy(u unit, p Process, file config.Outline, addresses []netip.Addr) string {
	fix := u.howToDisable()
	if p.LVS && file.Balances {
		fix = fmt.Sprintf("add --check to the options of %s, so that it runs only its virtual_server blocks", u.name)
	}
	if hasOthers := slices.ContainsFunc(file.Addresses, func(a netip.Addr) bool { return !slices.Contains(addresses, a) }); hasOthers {
		return "if keepalived must serve its other addresses, give it a file without those of the cluster; otherwise " + fix
	}
	return fix
}

// BlockingDropIns lists the drop-ins that "raftvip migrate" has written below a root.
func BlockingDropIns(root string) []string {
	paths, _ := filepath.Glob(filepath.Join(root, unitDir, "*.service.d", BlockingDropIn)) // the pattern is valid
	return paths
}
