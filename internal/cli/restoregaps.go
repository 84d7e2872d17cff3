package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
)

// warnOfGaps names what a restored configuration needs and this machine lacks. A backup has no scripts.
func (r restoration) warnOfGaps(c *config.Config) {
	gaps := slices.Concat(c.Absent, missingArguments(c), failingProcesses(c))
	var down []string
	for _, gap := range gaps {
		fmt.Fprintf(r.talk, "warning: %s\n", gap.Diagnostic)
		down = append(down, gap.Instances...)
	}
	hooks := c.IdleHooks
	for _, d := range hooks {
		fmt.Fprintf(r.talk, "warning: %s: %s\n", d.Pos, d.Message)
	}
	if r.configID() != r.backup.Node && slices.ContainsFunc(r.backup.Files, hasConditionalLines) {
		fmt.Fprintf(r.talk, "warning: the configuration has lines that begin with @NAME; this machine reads those for %s, and the backup is from %s\n", r.configID(), r.backup.Node)
	}
	for _, in := range r.backup.Default().State.Instances {
		if own := c.InstancesByName()[in.Name]; in.VRRP != "" && own != nil && own.VRRP == nil {
			fmt.Fprintf(r.talk, "warning: the backup was made during a migration, and the addresses of %s STAY DOWN while the cluster expects VRRP\n"+
				"hint: make sure that no keepalived has them, and run: raftvip reload --force\n", in.Name)
		}
	}
	for _, a := range c.Static.Addresses {
		fmt.Fprintf(r.talk, "warning: %s: the static address %s belongs to one machine; change it in each copy of this file\n", a.Pos, a.Prefix)
	}
	if needed := neededChecks(c); len(needed) > 0 && len(down) == 0 {
		fmt.Fprintf(r.talk, "note: the addresses are up only while these checks pass: %s; raftvip status shows their results\n", strings.Join(needed, ", "))
	}
	slices.Sort(down)
	switch {
	case len(down) > 0:
		fmt.Fprintf(r.talk, "warning: the addresses of %s STAY DOWN until this machine has what is missing\n"+
			"hint: install or start it, or remove its use from the configuration; then run: raftvip reload\n", strings.Join(slices.Compact(down), ", "))
	case len(gaps)+len(hooks) > 0:
		fmt.Fprintln(r.talk, "hint: a backup has no scripts; install what is missing, and run: raftvip reload")
	}
}

var (
	conditionalLine = regexp.MustCompile(`(?m)^\s*@`)
	firstWord       = regexp.MustCompile(`^[^\s;&|<>]*`)
	// wrapperOperand matches the time of timeout, the value of nice, and a variable of env.
	wrapperOperand = regexp.MustCompile(`^(?:[0-9.]+[smh]?|\w+=.*)$`)
	interpreter    = regexp.MustCompile(`^(?:(?:ba|da|k|z)?sh|python[0-9.]*|perl|ruby|php|sudo|env|timeout|nice|ionice|runuser|su)$`)
)

// shellExpands are the characters with which a word is not the name of a file as it stands.
const shellExpands = "*?[{$`'\"\\"

func hasConditionalLines(f backup.File) bool { return conditionalLine.Match(f.Content) }

// missingArguments finds commands like "/bin/sh /etc/check.sh" whose script is missing. The loader looks only for the program.
func missingArguments(c *config.Config) (all []config.Absence) {
	add := func(pos config.Pos, argv, instances []string) {
		script := scriptOf(argv)
		if script == "" {
			return
		}
		if _, err := os.Stat(script); errors.Is(err, fs.ErrNotExist) {
			all = append(all, config.Absence{Diagnostic: config.Diagnostic{Pos: pos, Message: "script " + script + " does not exist"}, Instances: instances})
		}
	}
	var hooks []*config.Hook
	for _, s := range c.Scripts {
		if c.Tracks(s) {
			add(s.Pos, s.Argv, instancesNeeding(c, s))
		}
	}
	for _, in := range c.Instances {
		hooks = append(hooks, in.Hooks.All()...)
	}
	for _, g := range c.SyncGroups {
		hooks = append(hooks, g.Hooks.All()...)
	}
	for _, h := range hooks {
		add(h.Pos, h.Argv, nil)
	}
	return all
}

// failingProcesses finds the tracked processes that would put an instance in fault now.
func failingProcesses(c *config.Config) (all []config.Absence) {
	for _, p := range c.Processes {
		ok, detail, err := check.ProcessNow(p)
		if err != nil {
			all = append(all, config.Absence{Diagnostic: config.Diagnostic{Pos: p.Pos, Message: "process " + p.Name + ": " + err.Error()}})
			continue
		}
		isFault := func(t config.TrackRef) bool { return t.Name == p.Name && t.Weight == 0 && ok == t.Reverse }
		gap := config.Absence{Diagnostic: config.Diagnostic{Pos: p.Pos, Message: "process " + p.Name + " " + detail}}
		for _, in := range c.Instances {
			if slices.ContainsFunc(in.TrackProcesses, isFault) {
				gap.Instances = append(gap.Instances, in.Name)
			}
		}
		if len(gap.Instances) > 0 {
			all = append(all, gap)
		}
	}
	return all
}

// scriptOf returns the file that an interpreter or a wrapper such as sudo runs, or "" if that is not plain.
func scriptOf(argv []string) string {
	if len(argv) == 0 || !interpreter.MatchString(filepath.Base(argv[0])) {
		return ""
	}
	for i, arg := range argv[1:] {
		word := firstWord.FindString(arg) // "sh -c" has a whole command in one argument
		isOptionOrItsValue := strings.HasPrefix(arg, "-") || argv[i] == "-u" || wrapperOperand.MatchString(arg)
		switch {
		case isOptionOrItsValue, interpreter.MatchString(filepath.Base(word)):
		case filepath.IsAbs(word) && !strings.ContainsAny(word, shellExpands):
			return word
		default: // the further words belong to another program
			return ""
		}
	}
	return ""
}

// neededChecks names the scripts whose failure is a fault. They may need a file that no reading of their command shows.
func neededChecks(c *config.Config) (names []string) {
	for _, s := range c.Scripts {
		if len(instancesNeeding(c, s)) > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}

// instancesNeeding returns the instances that are in fault while a script fails.
func instancesNeeding(c *config.Config, s *config.Script) (names []string) {
	for _, in := range c.Instances {
		if slices.ContainsFunc(in.TrackScripts, func(t config.TrackRef) bool { return t.Name == s.Name && t.Weight == 0 }) {
			names = append(names, in.Name)
		}
	}
	return names
}
