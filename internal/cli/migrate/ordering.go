package migrate

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// With After=X, systemd stops X only when raftvip has stopped. Unlike keepalived, a stopping raftvip waits for its
// hooks. A hook that stops X therefore hangs until it is killed, and its later commands never run.

const (
	orderingFile = ownDropIns + "/after-services.conf"
	// --no-block would not hang either, but the hook could then release a disk under the running server.
	safeStop = `in each hook that does so, write "systemctl --job-mode=ignore-dependencies stop" (or restart)`
)

// hookAtStop names a hook that runs while raftvip stops. A file that could not be read may have one.
func hookAtStop(c *config.Config) (name string, runs bool) {
	if c == nil {
		return "a hook", true
	}
	var hooks []*config.Hook
	for _, in := range c.Instances {
		hooks = append(hooks, in.Hooks.Stop, in.Hooks.Any)
	}
	for _, g := range c.SyncGroups {
		hooks = append(hooks, g.Hooks.Stop, g.Hooks.Any)
	}
	for _, f := range c.FIFOs {
		hooks = append(hooks, f.Script)
	}
	for _, h := range append(hooks, c.Shutdown.Hook) {
		if h != nil {
			return fmt.Sprintf("a hook such as %s (%s)", h.Keyword, h.Pos), true
		}
	}
	return "", false
}

// delaysStop reports whether the setting orders the daemon after a unit of a type that hooks stop.
func (s setting) delaysStop() bool {
	return s.key == "After" && slices.Contains([]string{".service", ".socket", ".mount"}, filepath.Ext(s.value))
}

// separateOrdering takes the settings that can block a hook out of the added ones, and offers them in a command
// of their own. Only the operator knows what a hook does. It also warns of such settings that already apply to raftvip.
func separateOrdering(unit, hook string, added, own []setting) (rest []setting, all []notice) {
	var lacking []setting
	for _, s := range added {
		if s.delaysStop() && !slices.ContainsFunc(own, s.same) {
			lacking = append(lacking, s)
		} else {
			rest = append(rest, s)
		}
	}
	hangs := hook + " hangs if it stops or restarts such a unit while raftvip stops"
	// The operator has read the condition before writing orderingFile.
	unchecked := slices.DeleteFunc(slices.Clone(own), func(s setting) bool { return !s.delaysStop() || s.file == orderingFile })
	if len(unchecked) > 0 {
		all = append(all, notice{fmt.Sprintf("%s will apply to raftvip, so %s", listOf(unchecked), hangs), safeStop})
	}
	if len(lacking) > 0 {
		kept := slices.DeleteFunc(slices.Clone(own), func(s setting) bool { return s.file != orderingFile })
		all = append(all, notice{
			fmt.Sprintf("%s has an ordering that will not apply to raftvip: %s; with that ordering, %s", unit, listOf(lacking), hangs),
			"first, " + safeStop + "; then, in a root shell, run: " + carryCommand(orderingFile, append(kept, lacking...)),
		})
	}
	return rest, all
}

func listOf(settings []setting) string {
	var names []string
	for _, s := range settings {
		names = append(names, s.name())
	}
	return strings.Join(names, ", ")
}
