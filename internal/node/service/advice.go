package service

import (
	"fmt"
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

// Offers suggests tracking the services whose processes the file's checks look for. runs reports whether systemd runs a
// service of that name.
func Offers(file *config.Config, tracked []string, runs func(name string) bool) (all []Offer) {
	hasMasterHook := slices.ContainsFunc(file.Instances, file.HasMasterHook)
	for _, name := range checkedProcesses(file) {
		// A restart would become a failover, which costs data if a hook promotes the standby.
		mayHaveRole := file.SelectsWriter() || hasMasterHook && !settings.IsProxy(name)
		if slices.Contains(tracked, name) || mayHaveRole || HookControls(file, name) || !runs(name) {
			continue
		}
		gain := fmt.Sprintf("a check looks for the process %s; if raftvip tracks its service too, the addresses leave before a restart", name)
		if settings.IsProxy(name) {
			gain += ", and downloads finish"
		}
		all = append(all, Offer{gain, "raftvip service track " + name})
	}
	return all
}

// processCheck matches a command line that only tests whether a process or a service of some name runs.
var processCheck = regexp.MustCompile(`^(?:pgrep|pidof|(?:killall|pkill) -0|systemctl is-active)(?: -\S+)* ([A-Za-z]\w[\w.@-]*?)(?:\.service)?(?: -\S+)*$`)

// checkedProcesses returns the names that the tracked checks look for, sorted.
func checkedProcesses(file *config.Config) (names []string) {
	for _, s := range file.Scripts {
		if len(s.Argv) == 0 || !file.Tracks(s) || s.Reverse {
			continue
		}
		if found := processCheck.FindStringSubmatch(filepath.Base(s.Argv[0]) + " " + strings.Join(s.Argv[1:], " ")); found != nil {
			names = append(names, found[1])
		}
	}
	for _, p := range file.Processes {
		tracks := func(in *config.Instance) bool {
			return slices.ContainsFunc(in.TrackProcesses, func(r config.TrackRef) bool { return r.Name == p.Name })
		}
		if name := filepath.Base(p.Command); slices.ContainsFunc(file.Instances, tracks) && !p.Reverse && unitName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var (
	unitName    = regexp.MustCompile(`^[A-Za-z]\w[\w.@-]*$`)
	controlVerb = regexp.MustCompile(`\b(?:start|stop|restart)\b`)
)

// HookControls reports whether a hook may start or stop a service. A script that cannot be read may do anything.
func HookControls(file *config.Config, name string) bool {
	return slices.ContainsFunc(hooksIn(file), func(h *config.Hook) bool {
		text, known := textOfHook(h)
		return !known || strings.Contains(text, name) && controlVerb.MatchString(text)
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
