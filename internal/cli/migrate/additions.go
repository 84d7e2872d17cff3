package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/display"
)

// What the operator has added to keepalived's unit does not apply to raftvip's. This file names it, and
// prints a command that copies the settings which mean the same there.

const (
	ownDropIns  = unitDir + "/" + ownUnit + ".d"
	carriedFile = ownDropIns + "/from-keepalived.conf"
	// execPrefixes are the characters that can precede the program of a command (systemd.service(5)).
	execPrefixes = "@-:+!"
)

var (
	packagedUnitDirs = []string{"/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}
	// portableKeys say when the daemon starts, and which variables its scripts get.
	portableKeys = []string{"After", "Before", "Wants", "RequiresMountsFor", "ExecStartPre", "TimeoutStartSec", "Environment", "EnvironmentFile"}
	// companionKeys are not copied, and an ExecStartPre can fail without them: a stop may undo what it creates.
	companionKeys = []string{"ExecStop", "ExecStopPost", "RuntimeDirectory", "WorkingDirectory"}
	// processKeys only say how systemd runs keepalived's process. raftvip's unit has its own.
	processKeys = []string{
		"Description", "Documentation", "Type", "NotifyAccess", "PIDFile", "ExecStart", "ExecReload", "KillMode",
		"Restart", "RestartSec", "StartLimitInterval", "StartLimitIntervalSec", "StartLimitBurst",
	}
	// usualTargets are reached before raftvip starts.
	usualTargets = []string{"network.target", "network-online.target", "syslog.target"}
	// optionVariables have keepalived's command line.
	optionVariables = []string{"DAEMON_ARGS", "KEEPALIVED_OPTIONS", "OPTIONS"}

	quotedWord   = regexp.MustCompile(`(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S)+`)
	variableName = regexp.MustCompile(`(?m)^[ \t"']*(\w+)[ \t]*=`)
)

// tellAdditions warns of the operator's settings that raftvip's unit lacks. It refuses nothing.
// m.file is nil if the configuration has an error.
func (m *Migration) tellAdditions(ctx context.Context) error {
	unit, err := m.property(ctx, m.old.Unit, "FragmentPath")
	if err != nil {
		return err
	}
	paths, err := m.property(ctx, m.old.Unit, "DropInPaths")
	if err != nil {
		return err
	}
	var dropIns, inherited []string
	dropIns = strings.Fields(paths)
	if m.old.Alias {
		dropIns, inherited = nil, dropIns
	}
	added, unread := m.additions(unit, dropIns)
	own, unreadOwn := m.ownSettings(inherited)
	if err := errors.Join(unread, unreadOwn); err != nil {
		m.tell(notice{fmt.Sprintf("cannot compare %s with %s: %v", m.old.Unit, ownUnit, err), "compare them with: systemctl cat " + m.old.Unit + " " + ownUnit})
	}
	var ordering []notice
	if hook, runs := hookAtStop(m.file); runs {
		added, ordering = separateOrdering(m.old.Unit, hook, added, own)
	}
	m.tell(append(additionNotices(m.old.Unit, added, own), ordering...)...)
	return nil
}

// additions returns the operator's settings in a unit file and its drop-ins.
func (m *Migration) additions(unit string, dropIns []string) (added []setting, _ error) {
	inUnit, unread := m.settingsOf(unit)
	packaged := inUnit
	fromSnap := slices.ContainsFunc(inUnit, func(s setting) bool { return s.key == "X-Snappy" })
	if isOperators(unit) && !fromSnap {
		var originals []string
		for _, dir := range packagedUnitDirs {
			originals = append(originals, filepath.Join(dir, m.old.Unit))
		}
		var err error
		packaged, err = m.settingsOf(originals...)
		unread = errors.Join(unread, err)
	}
	// One for all services applies to raftvip anyway.
	dropIns = slices.DeleteFunc(dropIns, func(path string) bool {
		return !isOperators(path) || filepath.Base(filepath.Dir(path)) != m.old.Unit+".d" || m.Host.Path(path) == m.override()
	})
	inDropIns, err := m.settingsOf(dropIns...)
	for _, s := range inForce(slices.Concat(inUnit, inDropIns)) {
		// A package names a file for its options, to which the operator can add variables.
		if s.key == "EnvironmentFile" && m.hasVariables(s) || !slices.ContainsFunc(packaged, s.same) && s.matters() {
			added = append(added, s)
		}
	}
	return added, errors.Join(unread, err)
}

func isOperators(path string) bool { return strings.HasPrefix(path, "/etc/") }

// ownSettings returns those of raftvip's drop-ins. They are read from the disk, because the unit may not be installed yet.
// inherited are keepalived's drop-ins, if raftvip takes its name.
func (m *Migration) ownSettings(inherited []string) ([]setting, error) {
	entries, unlisted := os.ReadDir(m.Host.Path(ownDropIns))
	paths := slices.Clone(inherited)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".conf") {
			paths = append(paths, filepath.Join(ownDropIns, e.Name()))
		}
	}
	all, err := m.settingsOf(paths...)
	return inForce(all), errors.Join(ignoreMissing(unlisted), err)
}

// settingsOf reads those of the files that exist.
func (m *Migration) settingsOf(paths ...string) (all []setting, unread error) {
	for _, path := range paths {
		text, err := os.ReadFile(m.Host.Path(path))
		all, unread = append(all, settingsIn(path, string(text))...), errors.Join(unread, ignoreMissing(err))
	}
	return all, unread
}

// hasVariables reports whether an EnvironmentFile is known to set more than keepalived's options.
func (m *Migration) hasVariables(s setting) bool {
	text, err := os.ReadFile(m.Host.Path(strings.TrimPrefix(s.value, "-")))
	return err == nil && len(variablesIn(string(text))) > 0
}

// variablesIn returns the names that some lines assign, without those of keepalived's options.
func variablesIn(lines string) (names []string) {
	for _, match := range variableName.FindAllStringSubmatch(lines, -1) {
		if !slices.Contains(optionVariables, match[1]) {
			names = append(names, match[1])
		}
	}
	return names
}

// variables returns the names that an Environment setting assigns.
func (s setting) variables() []string {
	return variablesIn(strings.Join(quotedWord.FindAllString(s.value, -1), "\n"))
}

// matters reports whether a site can miss the setting under raftvip.
func (s setting) matters() bool {
	program, _, _ := strings.Cut(strings.TrimLeft(s.value, execPrefixes), " ")
	switch {
	case s.key == "Environment":
		return len(s.variables()) > 0
	case strings.HasPrefix(s.key, "Exec") && filepath.Base(program) == "keepalived": // a test of its file
		return false
	case s.isDependency():
		return !slices.Contains(usualTargets, s.value)
	}
	return s.section != "[Install]" && !slices.Contains(processKeys, s.key)
}

// additionNotices says which of the added settings are not among raftvip's own.
func additionNotices(unit string, added, own []setting) (all []notice) {
	otherUser := slices.ContainsFunc(added, func(s setting) bool { return s.key == "User" && s.value != "root" })
	hasCompanion := slices.ContainsFunc(added, func(s setting) bool { return slices.Contains(companionKeys, s.key) })
	var carried, lost []setting
	var left []string
	for _, s := range added {
		copied := s.forOwnUnit()
		at := slices.IndexFunc(own, func(o setting) bool { return o.same(copied) || o.same(s) })
		wouldDiffer := s.key == "ExecStartPre" && (otherUser || hasCompanion)
		switch portable := slices.Contains(portableKeys, s.key) && !wouldDiffer; {
		case at >= 0 && own[at].file != carriedFile:
		case at >= 0:
			carried = append(carried, copied) // the command replaces that file
		case portable:
			carried, lost = append(carried, copied), append(lost, s)
		case s.isDependency():
			left = append(left, s.String())
		case !slices.Contains(left, s.key+"="):
			left = append(left, s.key+"=")
		}
	}
	if len(lost) > 0 {
		all = append(all, notice{
			fmt.Sprintf("%s has settings that will not apply to raftvip: %s", unit, listOf(lost)),
			"to apply them from raftvip's next start, in a root shell, run: " + carryCommand(carried),
		})
	}
	if len(left) > 0 {
		all = append(all, notice{
			fmt.Sprintf("%s has settings that will not apply to raftvip, and may not suit it: %s", unit, strings.Join(left, ", ")),
			fmt.Sprintf(`see "systemctl cat %s"; copy a setting that checks or hooks need with: systemctl edit raftvip-scripts`, unit),
		})
	}
	return all
}

// forOwnUnit lets a command run outside raftvip's sandbox, as it did under keepalived. It makes a file of
// variables optional, because the file can go with keepalived's package.
func (s setting) forOwnUnit() setting {
	switch s.key {
	case "EnvironmentFile":
		s.value = "-" + strings.TrimPrefix(s.value, "-")
	case "ExecStartPre":
		command := strings.TrimLeft(s.value, execPrefixes)
		s.value = "+" + strings.NewReplacer("+", "", "!", "").Replace(strings.TrimSuffix(s.value, command)) + command
	}
	return s
}

// name describes a setting without the values of variables, which can be secrets.
func (s setting) name() string {
	if s.key == "Environment" {
		return "Environment=" + strings.Join(s.variables(), " ")
	}
	return s.String()
}

// carryCommand returns a shell command that writes settings to a drop-in of raftvip. It copies variables from their files.
func carryCommand(settings []setting) string {
	var steps []string
	section, printing := "", false
	emit := func(line string) {
		if !printing {
			steps, printing = append(steps, `printf '%s\n'`), true
		}
		steps[len(steps)-1] += " " + display.ShellQuote(line)
	}
	for _, s := range settings {
		if s.section != section {
			section = s.section
			emit(section)
		}
		if s.key == "Environment" {
			steps, printing = append(steps, fmt.Sprintf("awk 'NR==%d,NR==%d' %s", s.first, s.last, display.ShellQuote(s.file))), false
		} else {
			emit(s.String())
		}
	}
	return fmt.Sprintf("mkdir -p %s && { %s; } >%s && systemctl daemon-reload", ownDropIns, strings.Join(steps, "; "), carriedFile)
}
