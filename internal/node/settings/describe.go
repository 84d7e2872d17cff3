package settings

import (
	"fmt"
	"net"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

func (f Flag) describe(s state.Settings) api.Setting {
	value := f.text(s)
	if value == "" {
		return api.Setting{Name: f.Name, Value: f.unset, Source: "default"}
	}
	out := api.Setting{Name: f.Name, Value: value, Source: "raftvip set"}
	if f.effect != nil {
		out.Notes = []string{f.effect(value)}
	}
	return out
}

func pageAudience(address string) string {
	host, port, _ := net.SplitHostPort(address) // the cluster has checked it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		return fmt.Sprintf("anyone who reaches port %s of a node or of a virtual address can read it, without a password", port)
	}
	return fmt.Sprintf("only the users of each node can read it, at http://%s/", address)
}

// Named describes the settings that a command names.
func Named(c state.SetCommand, s state.Settings) []api.Setting {
	out := []api.Setting{}
	for _, f := range Flags {
		if f.named(c) {
			out = append(out, f.describe(s))
		}
	}
	return out
}

// InForce describes all settings for a node with this file.
func InForce(s *state.State, file *config.Config) (out []api.Setting) {
	for _, f := range Flags {
		one := f.describe(s.Settings)
		if f.Name == timeout.Name && timeoutIsFiled(s, file) {
			one.Value, one.Source = timeText(s.Heartbeat.Configured), "a node's file"
		}
		if line := f.overriddenBy(file); line != "" {
			one.Notes = []string{"this node's file wins: it has " + line}
		}
		out = append(out, one)
	}
	return out
}

func timeoutIsFiled(s *state.State, file *config.Config) bool {
	fixed := file.Raft.HeartbeatFixed || s.Heartbeat.Configured != file.Raft.HeartbeatTimeout
	return fixed && s.Settings.Timeout == 0
}
