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

// No option of systemctl in the hook is a safe cure: each lets the hook go on while a server still runs.
const noOrdering = "do not order raftvip after a unit that a hook stops or restarts"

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

// separateOrdering takes the settings that can block a hook out of the added ones, so that no printed command copies
// them. Only the operator knows what a hook does. It also names the lines of such settings that already apply to raftvip.
func separateOrdering(unit, hook string, added, own []setting) (rest []setting, all []notice) {
	var lacking []setting
	for _, s := range added {
		if s.delaysStop() && !slices.ContainsFunc(own, s.same) {
			lacking = append(lacking, s)
		} else {
			rest = append(rest, s)
		}
	}
	hangs := hook + " hangs if it stops or restarts that unit while raftvip stops"
	for _, s := range own {
		if s.delaysStop() {
			all = append(all, notice{
				fmt.Sprintf("%s will apply to raftvip, so %s", s, hangs),
				fmt.Sprintf("%s; if a hook does that, remove %s from %s:%d on each machine, and run: systemctl daemon-reload", noOrdering, s.value, s.file, s.first),
			})
		}
	}
	if len(lacking) > 0 {
		all = append(all, notice{
			fmt.Sprintf("%s has an ordering that will not apply to raftvip: %s; with such an ordering, %s", unit, listOf(lacking), hangs),
			noOrdering + "; copy the lines for other units into the section [Unit] with: systemctl edit raftvip",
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
