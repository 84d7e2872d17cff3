package settings

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// overriddenBy returns the first line of a file that wins over the setting, or "".
func (f Flag) overriddenBy(file *config.Config) string {
	for _, keyword := range f.keywords {
		if pos, ok := file.Written["raft/"+keyword]; ok {
			return fmt.Sprintf("%s at %s", keyword, pos)
		}
		for _, in := range file.Instances {
			if pos := (Node{File: file}).lineOf(in.Name, keyword); pos.Line > 0 && in.Shared() {
				return fmt.Sprintf("%s of instance %s at %s", keyword, in.Name, pos)
			}
		}
	}
	return ""
}

// Conflicts returns a warning for each part of a command that a node's file overrides or does not suit.
func Conflicts(c state.SetCommand, file *config.Config, node string) (warnings []string) {
	if c.Timeout != nil && !KeepsTimeout(c, file) {
		if limit := file.HeartbeatLimit(0, *c.Timeout); limit < *c.Timeout && !file.Raft.HeartbeatFixed {
			warnings = append(warnings, fmt.Sprintf("%s has vrrp hybrid: with a timeout above %s, a VRRP peer may take over before the next owner", node, limit))
		}
		c.Timeout = nil
	}
	for _, f := range Flags {
		if line := f.overriddenBy(file); line != "" && f.named(c) {
			warnings = append(warnings, fmt.Sprintf("the file of %s wins over --%s: it has %s", node, f.Name, line))
		}
	}
	return warnings
}

// KeepsTimeout reports whether a file asks for another timeout than the command. All nodes share one timeout, so
// such a file wins for the whole cluster.
func KeepsTimeout(c state.SetCommand, file *config.Config) bool {
	return c.Timeout != nil && Node{state.Settings{Timeout: *c.Timeout}, file}.Timeout().Is != *c.Timeout
}
