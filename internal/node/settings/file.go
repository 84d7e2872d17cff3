package settings

import (
	"cmp"
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// overriddenBy returns the first line of a file that wins over the setting, or "".
func (f Flag) overriddenBy(file *config.Config) string {
	if f.filed != nil {
		if line := f.filed(Node{File: file}); line != (config.Pos{}) {
			return line.String()
		}
	}
	return ""
}

// firstLine returns the first line that any of the cluster's instances has in the file, or the zero Pos.
func (n Node) firstLine(of func(*config.Instance) config.Pos) (line config.Pos) {
	for _, in := range n.File.Instances {
		if in.Shared() {
			line = cmp.Or(line, of(in))
		}
	}
	return line
}

func (n Node) ownDrain() config.Pos {
	return n.firstLine(func(in *config.Instance) config.Pos { return n.Drain(in, config.ByARP, nil).line })
}

// ownOrder finds a priority, which also outweighs the preference for another node, or a refusal to preempt.
func (n Node) ownOrder() config.Pos {
	return n.firstLine(func(in *config.Instance) config.Pos {
		return cmp.Or(n.Preferred(n.Cluster.Prefer, []state.Instance{{Name: in.Name}}).line, n.lineOf(in.Name, "nopreempt"))
	})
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
			warnings = append(warnings, fmt.Sprintf("the file of %s wins over --%s: see %s", node, f.Name, line))
		}
	}
	return warnings
}

// CheckWarnings names --require where a new --check lets a dead application keep the addresses from a VRRP peer.
// before are the settings that the command changes.
func CheckWarnings(c state.SetCommand, before state.Settings, file *config.Config, node string) []string {
	setsCheck := c.Check != nil && *c.Check != ""
	if !setsCheck || *cmp.Or(c.Require, &before.Require) != "" {
		return nil
	}
	for _, in := range file.Instances {
		isHybrid := in.VRRP != nil && in.VRRP.Mode == config.VRRPHybrid
		mayStartServices := file.HasMasterHook(in) || len(file.FIFOs) > 0
		if isHybrid && mayStartServices {
			return []string{fmt.Sprintf("%s has vrrp hybrid and a master hook, so it takes %s from a VRRP peer while --check fails, and then waits up to a minute; "+
				"if no hook starts the application, use --require in place of --check", node, in.Name)}
		}
	}
	return nil
}

// KeepsTimeout reports whether a file asks for another timeout than the command. All nodes share one timeout, so
// such a file wins for the whole cluster.
func KeepsTimeout(c state.SetCommand, file *config.Config) bool {
	return c.Timeout != nil && Node{state.Settings{Timeout: *c.Timeout}, file}.Timeout().Is != *c.Timeout
}
