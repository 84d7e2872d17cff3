package commands

import (
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
)

// Settings shows the cluster's settings, and tries and commits new ones.
type Settings struct {
	Node      *cluster.Node
	View      *view.View
	Forward   *forward.Forwarder
	Cloud     *Cloud
	Transfers *Transfers
	// Services is nil on a witness, which tries nothing.
	Services   *service.Tracker
	ListenPage func(address string) (net.Listener, error)
}

// Show describes the cluster's configuration as it applies to this node. It needs no leader.
func (se *Settings) Show(context.Context, struct{}) (api.Settings, error) {
	v := se.settingsView(se.Node.LastKnownState())
	if !v.State.Founded() {
		return api.Settings{}, se.View.NoLeader()
	}
	return api.Settings{Settings: v.InForce(), Addresses: addressSources(v), Services: serviceSources(v.State, v.Tracked)}, nil
}

func (se *Settings) settingsView(s *state.State) settings.View {
	file := se.View.File()
	groups := make(map[string][]state.Instance)
	for _, in := range s.Instances {
		groups[in.Group] = append(groups[in.Group], in)
	}
	tracked := make(map[string][]string)
	for name, instances := range groups {
		tracked[name] = service.Of(instances, file, s)
	}
	return settings.View{State: s, File: file, Tracked: tracked}
}

// addressSources describes the cluster's addresses.
func addressSources(v settings.View) (out []api.Setting) {
	filed, drains := v.File.InstancesFor(v.State.Instances), v.Drains()
	for _, in := range v.State.Instances {
		own := cmp.Or(filed[in.Name], &config.Instance{})
		for _, a := range in.Addresses {
			notes := []string{"instance " + in.Name, "does not drain"}
			if d := drains[a.Prefix].Is; d > 0 {
				notes[1] = "drains for " + display.Duration(d)
			}
			value := a.Prefix.String()
			if a.Dev != "" {
				value += "@" + a.Dev
			}
			out = append(out, api.Setting{Name: "vip", Value: value, Source: addressSource(a, in, own), Notes: notes})
		}
	}
	return out
}

func addressSource(a state.Address, in state.Instance, own *config.Instance) string {
	switch i := slices.IndexFunc(own.Addresses, func(line config.Address) bool { return line.Prefix == a.Prefix }); {
	case a.Added:
		return "raftvip vip add"
	case !in.FromFile:
		return "raftvip init"
	case i >= 0:
		return own.Addresses[i].Pos.String()
	}
	return "a node's file"
}

func serviceSources(s *state.State, tracked map[string][]string) (out []api.Setting) {
	for _, name := range s.Services {
		one := api.Setting{Name: "service", Value: name, Source: "raftvip service track"}
		for group, services := range tracked {
			if !slices.Contains(services, name) {
				one.Notes = append(one.Notes, "this node's file wins: it has track_service for group "+group)
			}
		}
		slices.Sort(one.Notes)
		out = append(out, one)
	}
	return out
}
