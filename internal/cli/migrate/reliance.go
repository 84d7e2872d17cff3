package migrate

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// Many sites fail over by stopping keepalived from a script. After a migration, that moves nothing.

const (
	// daemonWord ends a pattern with keepalived's name as a word of its own, which excludes paths.
	daemonWord  = `[ \t]["']?(?:keepalived|hapee-(?:extras-)?vrrp)(?:\.service)?["']?(?:[ \t][^;|&>)]*|$|[;|&>)\x60])`
	sameCommand = `\b[^;|&]*`
)

var (
	// viaService finds keepalived by its unit or its PID file, which --keep-name gives to raftvip.
	viaService = regexp.MustCompile(`\bsystemctl` + sameCommand + daemonWord + `|\bservice` + daemonWord + `|/init\.d/keepalived` + sameCommand +
		`|\bp?kill` + sameCommand + `keepalived\.pid\S*`)
	viaProcess = regexp.MustCompile(`\b(?:killall|pkill|pgrep|pidof)` + sameCommand + daemonWord + `|\bps\b[^;&]*` + daemonWord)
	stopWord   = regexp.MustCompile(`\b(?:stop|restart|kill|killall|pkill)\b`)
	comment    = regexp.MustCompile(`(?:^|\s)#.*`)
	// probe sends no signal, and exclusion hides a script below /etc/keepalived from its own search.
	probe     = regexp.MustCompile(`\b(?:kill|killall|pkill)\s+-(?:s\s*)?0\b`)
	exclusion = regexp.MustCompile(`grep\s+-\w*v\w*\s+["']?keepalived`)
	// downHook is a hook of a virtual_server block. The loader skips those blocks.
	downHook = regexp.MustCompile(`^\s*((?:notify|quorum)_down)\s+(\S.*)`)
)

// A reliance is a command in a script that needs keepalived.
type reliance struct {
	command string
	// stops is false if the command only looks for keepalived. byProcess is true if it names the process.
	stops, byProcess bool
}

// reliancesIn searches the text of a script.
func reliancesIn(text string) (all []reliance) {
	for line := range strings.SplitSeq(text, "\n") {
		line = exclusion.ReplaceAllString(comment.ReplaceAllString(line, ""), "grep")
		stops := stopWord.MatchString(probe.ReplaceAllString(line, ""))
		for _, via := range []*regexp.Regexp{viaService, viaProcess} {
			for _, command := range via.FindAllString(line, -1) {
				all = append(all, reliance{strings.TrimRight(command, " \t;|&>"), stops, via == viaProcess})
			}
		}
	}
	return all
}

// textOf returns the beginning of a text file, or "". The loader reports a script that cannot run.
func textOf(path string) string {
	text, err := config.System(config.Options{}).Text(path)
	if err != nil || slices.Contains(text, 0) {
		return ""
	}
	return string(text)
}

// reliancesOf searches a command line and the scripts that it names.
func reliancesOf(argv []string) []reliance {
	line := strings.Join(argv, " ")
	all, words := reliancesIn(line), strings.Fields(line)
	for i, word := range words {
		afterShell := i > 0 && strings.HasSuffix(words[i-1], "sh") && filepath.IsAbs(word)
		if path, err := exec.LookPath(word); err == nil {
			all = append(all, reliancesIn(textOf(path))...)
		} else if afterShell {
			all = append(all, reliancesIn(textOf(word))...)
		}
	}
	return all
}

func stopsKeepalived(argv []string) bool {
	return slices.ContainsFunc(reliancesOf(argv), func(r reliance) bool { return r.stops })
}

// failoverHooks returns the hooks that may give up an address by stopping keepalived.
func failoverHooks(c *config.Config) (all []*config.Hook) {
	for _, in := range c.Instances {
		all = append(all, in.Hooks.Master, in.Hooks.Fault, in.Hooks.Any)
	}
	for _, g := range c.SyncGroups {
		all = append(all, g.Hooks.Master, g.Hooks.Fault, g.Hooks.Any)
	}
	for _, file := range c.Files {
		for i, line := range strings.Split(textOf(file), "\n") {
			if m := downHook.FindStringSubmatch(line); m != nil {
				argv := strings.Fields(strings.ReplaceAll(m[2], `"`, ""))
				all = append(all, &config.Hook{Pos: config.Pos{File: file, Line: i + 1}, Keyword: m[1], Argv: argv})
			}
		}
	}
	return slices.DeleteFunc(all, func(h *config.Hook) bool { return h == nil })
}

// relianceNotices names the checks and hooks that would no longer move the addresses as they do now.
func (m *Migration) relianceNotices() (all []notice) {
	tracked := make(map[string]bool)
	for _, in := range m.file.Instances {
		for _, ref := range in.TrackScripts {
			tracked[ref.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tracked)) {
		s := m.script(name)
		all = append(all, m.unmet(s.Pos, "vrrp_script "+name, reliancesOf(s.Argv), false)...)
	}
	for _, h := range failoverHooks(m.file) {
		all = append(all, m.unmet(h.Pos, h.Keyword, slices.DeleteFunc(reliancesOf(h.Argv), func(r reliance) bool { return !r.stops }), true)...)
	}
	return all
}

// hookNotices names the hooks that look for keepalived. No hook runs in a migration, so only a failover would show their failure.
func (m *Migration) hookNotices() (all []notice) {
	for _, h := range slices.Concat(stateHooks(m.file, m.file.Instances), stateHooks(m.file, nil)) {
		for _, r := range reliancesOf(h.Argv) {
			n := notice{
				fmt.Sprintf("%s: %s runs %q, which will not find keepalived", h.Pos, h.Keyword, r.command),
				`after the migration, test that hook with "raftvip drill"`,
			}
			isMet := m.old.Checker != nil || m.old.Alias && !r.byProcess
			if !r.stops && !isMet && !slices.Contains(all, n) {
				all = append(all, n)
			}
		}
	}
	return all
}

// unmet describes those reliances of a script that raftvip will not meet.
func (m *Migration) unmet(pos config.Pos, script string, found []reliance, isHook bool) (all []notice) {
	onlyLooks := !slices.ContainsFunc(found, func(r reliance) bool { return r.stops })
	for _, r := range found {
		if m.old.Alias && !r.byProcess {
			continue
		}
		n := notice{loss: fmt.Sprintf("%s: %s would not fail over as it does now, because it runs %q", pos, script, r.command)}
		switch {
		case onlyLooks && m.old.Checker != nil: // keepalived goes on running
			continue
		case onlyLooks:
			n.loss = fmt.Sprintf("%s: %s runs %q, which will not find keepalived; if the check then fails, it fails on every machine", pos, script, r.command)
			n.fix = "remove that command on each machine; add --force only if the check passes without keepalived"
			if !r.byProcess {
				n.fix = "add --keep-name, or " + n.fix
			}
		case isHook && (r.byProcess || m.old.Checker != nil): // --keep-name cannot help, and no hint edits a hook
			n.fix = "let a check move the addresses after that failure, with a vrrp_script or a tracked service (docs/checks.md), and add --force"
		case m.old.Checker != nil:
			n.fix = "make it act on raftvip too, on each machine, and then add --force"
		case r.byProcess:
			n.fix = fmt.Sprintf("make it use systemctl and %s on each machine, and add --keep-name; %s", m.old.Unit, orForce)
		default:
			n.fix = "add --keep-name, so that the command reaches raftvip; " + orForce
		}
		all = append(all, n)
	}
	return slices.Compact(all)
}
