package service

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
)

// This file has advice about units that follows from a node's file.

// An Offer is a command that would improve a site, and what it gains.
type Offer struct{ Gain, Command string }

// Offers suggests tracking the services whose processes the file's checks look for. serviceOf is Finder.ServiceOf.
func Offers(file *config.Config, tracked []string, serviceOf func(process string) string) (all []Offer) {
	hasMasterHook := slices.ContainsFunc(file.Instances, file.HasMasterHook)
	processOf := make(map[string]string)
	for _, process := range checkedForAllGroups(file) {
		name := serviceOf(process)
		// A restart would become a failover, which costs data if a hook promotes the standby.
		mayHaveRole := file.SelectsWriter() || hasMasterHook && !settings.IsProxy(name)
		if name != "" && !slices.Contains(tracked, name) && !mayHaveRole && !HookControls(file, name) && !HookControls(file, process) {
			processOf[name] = process
		}
	}
	names := slices.Sorted(maps.Keys(processOf))
	hasOtherService := slices.ContainsFunc(slices.Concat(names, tracked), func(name string) bool { return !settings.IsProxy(name) })
	cannotDrain := func(in *config.Instance) bool {
		return in.DrainWritten && in.DrainConnections == 0 || in.DrainObstacle() != ""
	}
	drains := !hasOtherService && !slices.ContainsFunc(file.Instances, cannotDrain)
	for _, name := range names {
		gain := fmt.Sprintf("a check looks for the process %s; if raftvip tracks its service too, the addresses leave before a restart", processOf[name])
		switch {
		case drains:
			gain += ", and downloads finish"
		case !settings.IsProxy(name):
			gain += ", so each restart becomes a failover"
		}
		all = append(all, Offer{gain, "raftvip service track " + name})
	}
	return all
}

// checkedForAllGroups returns the processes whose checks move all of the cluster's addresses, as a tracked service would.
func checkedForAllGroups(file *config.Config) []string {
	byGroup := make(map[string][]string)
	var names []string
	for _, in := range file.Instances {
		if !in.Shared() {
			continue
		}
		group, checked := "", checkedProcesses(file, in)
		if file.Raft.Ownership == config.Separate {
			group = in.OwnershipGroup()
		}
		byGroup[group], names = append(byGroup[group], checked...), append(names, checked...)
	}
	for _, checked := range byGroup {
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(checked, name) })
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// processCheck matches a command line that only tests whether a process or a service of some name runs.
var processCheck = regexp.MustCompile(`^(?:pgrep|pidof|(?:killall|pkill) -0|systemctl is-active)(?: -\S+)* ([A-Za-z]\w[\w.@-]*?)(?:\.service)?(?: -\S+)*$`)

// checkedProcesses returns the names that an instance's checks look for.
func checkedProcesses(file *config.Config, in *config.Instance) (names []string) {
	has := func(refs []config.TrackRef, name string) bool {
		return slices.ContainsFunc(refs, func(r config.TrackRef) bool { return r.Name == name })
	}
	for _, s := range file.Scripts {
		if len(s.Argv) == 0 || !has(in.TrackScripts, s.Name) || s.Reverse {
			continue
		}
		if found := processCheck.FindStringSubmatch(filepath.Base(s.Argv[0]) + " " + strings.Join(s.Argv[1:], " ")); found != nil {
			names = append(names, found[1])
		}
	}
	for _, p := range file.Processes {
		if name := filepath.Base(p.Command); has(in.TrackProcesses, p.Name) && !p.Reverse && unitName.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

var (
	unitName    = regexp.MustCompile(`^[A-Za-z]\w[\w.@-]*$`)
	controlVerb = regexp.MustCompile(`\b(?:start|stop|restart)\b`)
)

// HookControls reports whether a hook may start or stop a service. A script that cannot be read may do anything.
func HookControls(file *config.Config, name string) bool {
	return slices.ContainsFunc(hooksIn(file), func(h *config.Hook) bool {
		text, known := textOfHook(h)
		mentionsControl := strings.Contains(text, name) && controlVerb.MatchString(text)
		return !known || mentionsControl
	})
}

func hooksIn(file *config.Config) []*config.Hook {
	all := []*config.Hook{file.Startup.Hook}
	for _, in := range file.Instances {
		for _, hooks := range file.HooksOf(in) {
			all = append(all, hooks.All()...)
		}
	}
	for _, fifo := range file.FIFOs {
		all = append(all, fifo.Script)
	}
	return slices.DeleteFunc(all, func(h *config.Hook) bool { return h == nil })
}

// textOfHook returns a hook's command line, and the scripts that it names.
func textOfHook(h *config.Hook) (text string, known bool) {
	text = strings.Join(h.Argv, " ")
	for i, word := range h.Argv {
		path, err := exec.LookPath(word)
		if isScriptOfShell := i == 1 && strings.HasSuffix(h.Argv[0], "sh") && filepath.IsAbs(word); isScriptOfShell {
			path, err = word, nil
		} else if i > 0 {
			continue
		}
		var content []byte
		if err == nil {
			content, err = config.System(config.Options{}).Text(path)
		}
		if err != nil {
			return text, false
		}
		if isBinary := slices.Contains(content, 0); !isBinary {
			text += "\n" + string(content)
		}
	}
	return text, true
}

// SkipsBoot reports whether systemd would not start the service at the next boot.
func (u Unit) SkipsBoot() bool {
	isOther := func(unit string) bool { return !strings.HasPrefix(unit, trackingPrefix) }
	return u.UnitFileState == "disabled" && u.Socket == "" && !slices.ContainsFunc(u.WantedBy, isOther)
}
