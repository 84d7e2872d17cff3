package settings

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// A View is a cluster as one node sees it.
type View struct {
	State *state.State
	File  *config.Config
	// Tracked has the services of each group.
	Tracked map[string][]string
}

func (v View) node() Node { return Node{v.State.Settings, v.File} }

// InForce describes all settings.
func (v View) InForce() (out []api.Setting) {
	for _, f := range Flags {
		out = append(out, f.describe(v))
	}
	return out
}

// Named describes the settings that a command names.
func (v View) Named(c state.SetCommand) []api.Setting {
	out := []api.Setting{}
	for _, f := range Flags {
		if f.named(c) {
			out = append(out, f.describe(v))
		}
	}
	return out
}

func (f Flag) describe(v View) api.Setting {
	var notes []string
	set := f.text(v.State.Settings)
	value := resolve(config.Pos{}, "", set, "")
	if f.resolved != nil {
		value = f.resolved(v)
	} else if line := f.overriddenBy(v.File); line != "" && set != "" {
		notes = append(notes, "this node's file wins: see "+line)
	}
	shown := cmp.Or(value.Is, f.unset)
	if set != "" && set != shown {
		notes = append(notes, bySet+" has "+set)
	}
	if f.effect != nil && value.Is != "" {
		if effect := f.effect(value); effect != "" {
			notes = append(notes, effect)
		}
	}
	return api.Setting{Name: f.Name, Value: shown, Source: value.Source, Notes: notes}
}

func (v View) page() Value[string] { return v.node().Page() }

func (v View) knock() Value[string] {
	value := v.node().NoKnock()
	return Value[string]{Is: knockText(state.Settings{NoKnock: value.Is}), Source: value.Source}
}

// timeout also finds that of another node's file, because all nodes share one.
func (v View) timeout() Value[string] {
	value, shared := v.node().Timeout(), v.State.Heartbeat.Configured
	if foreign := shared != 0 && shared != v.File.Raft.HeartbeatTimeout; foreign && value.Source != bySet {
		return Value[string]{Is: timeText(shared), Source: "a node's file"}
	}
	return Value[string]{Is: timeText(value.Is), Source: value.Source}
}

// Drains returns the time for draining of each address.
func (v View) Drains() map[netip.Prefix]Value[time.Duration] {
	all, filed, index := make(map[netip.Prefix]Value[time.Duration]), v.File.InstancesFor(v.State.Instances), v.File.Under(v.State.Settings).Index()
	for _, in := range v.State.Instances {
		for _, a := range in.Addresses {
			all[a.Prefix] = v.node().Drain(cmp.Or(filed[in.Name], &config.Instance{}), index.Delivery(in.Name, a.Prefix.Addr(), a.Dev), v.Tracked[in.Group])
		}
	}
	return all
}

// drain returns the longest time of any address.
func (v View) drain() Value[string] {
	all := slices.SortedFunc(maps.Values(v.Drains()), func(a, b Value[time.Duration]) int {
		return cmp.Or(cmp.Compare(b.Is, a.Is), cmp.Compare(a.Source, b.Source))
	})
	if len(all) == 0 {
		all = append(all, v.node().Drain(&config.Instance{}, config.ByARP, v.State.Services))
	}
	if all[0].Is != all[len(all)-1].Is {
		all[0].Source += ", not for all addresses"
	}
	return Value[string]{Is: timeText(all[0].Is), Source: all[0].Source}
}

// drainAtStop names the shorter time that applies when the daemon stops, as in an upgrade.
func drainAtStop(drain Value[string]) string {
	const atStop = "a stop or an upgrade of raftvip drains for only "
	length, err := time.ParseDuration(drain.Is)
	switch {
	case strings.HasPrefix(drain.Source, byDefault):
		return atStop + timeText(stopbudget.DefaultDrain) + ", unless you set --drain " + drain.Is
	case err == nil && length > stopbudget.Drain:
		return atStop + timeText(stopbudget.Drain)
	}
	return ""
}

func pageAudience(page Value[string]) string {
	address := page.Is
	host, port, _ := net.SplitHostPort(address) // the cluster has checked it
	if host == nodeHost && page.Source == bySet {
		return fmt.Sprintf("anyone who reaches port %s of a node's own address can read it, without a password", port)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		return fmt.Sprintf("anyone who reaches port %s of a node or of a virtual address can read it, without a password", port)
	}
	if ip := net.ParseIP(host); host != "localhost" && !ip.IsLoopback() { // only a configuration file can name such a host
		return fmt.Sprintf("anyone who reaches %s can read it, without a password", address)
	}
	return fmt.Sprintf("only the users of each node can read it, at http://%s/", address)
}
