package settings

import (
	"cmp"
	"fmt"
	"time"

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
			if pos, ok := writtenIn(file, in.Name, keyword); ok && in.Shared() {
				return fmt.Sprintf("%s of instance %s at %s", keyword, in.Name, pos)
			}
		}
	}
	return ""
}

func writtenIn(file *config.Config, instance, keyword string) (config.Pos, bool) {
	pos, ok := file.Written["vrrp_instance "+instance+"/"+keyword]
	return pos, ok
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
	if c.Timeout == nil || timeout.overriddenBy(file) == "" {
		return false
	}
	var filed time.Duration
	if file.Raft.HeartbeatFixed {
		filed = file.Raft.HeartbeatTimeout
	}
	return filed != *c.Timeout
}

// Prefers reports whether the cluster's preference counts for a node in a group with these instances.
func Prefers(cluster state.Settings, node string, file *config.Config, instances []state.Instance) bool {
	if cluster.Prefer != node {
		return false
	}
	for _, in := range instances {
		if _, ok := writtenIn(file, in.Name, "priority"); ok {
			return false
		}
	}
	return true
}

// PageAddress returns where a node serves the status page, or "".
func PageAddress(cluster state.Settings, file *config.Config) string {
	return cmp.Or(file.Raft.MetricsListen, cluster.StatusPage)
}
