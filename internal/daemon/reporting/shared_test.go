package reporting

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/owner"
)

// Hooks, routes and announcers of the new group's owner wait until the old group has let go.
func TestInstanceWaitsForTheHandoff(t *testing.T) {
	old, fresh := []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}}, []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.2/24")}}
	leaving, freed := state.Holder{Group: "g1", Leaving: 5}, state.Holder{Group: "g2"}
	stateOf := func(group string, addresses []state.Address, holder state.Holder) func() *state.State {
		return func() *state.State {
			return &state.State{
				Groups:    map[string]state.GroupRecord{"g1": {Name: "a"}, "g2": {Name: "b"}},
				Instances: []state.Instance{{Name: "V", Group: group, Addresses: addresses}},
				Holders:   map[netip.Addr]state.Holder{old[0].Prefix.Addr(): holder},
			}
		}
	}
	for name, tt := range map[string]struct {
		addresses, listed []state.Address
		holder            state.Holder
		restarted, owns   bool
	}{
		"not released":                     {addresses: old, holder: leaving},
		"not released, after a restart":    {addresses: old, holder: leaving, restarted: true},
		"not released, with new addresses": {addresses: fresh, listed: fresh, holder: leaving},
		"not listed yet":                   {addresses: old, holder: freed},
		"handed off":                       {addresses: old, listed: old, holder: freed, owns: true},
	} {
		var h handoffs
		if !tt.restarted {
			h.view(stateOf("a", old, state.Holder{Group: "g1"}), nil)
		}
		groups := map[string]*groupView{"g2": {id: "g2", owner: owner.View{Owning: true, Announced: true}, listed: map[string][]state.Address{"V": tt.listed}}}
		for range 2 {
			var p hook.Present
			h.view(stateOf("b", tt.addresses, tt.holder), groups).present(&config.Instance{Name: "V"}, &p, api.VirtualRouter{}, false)
			if p.Owns != tt.owns || (p.State == hook.Master) != tt.owns {
				t.Errorf("%s: %+v", name, p)
			}
		}
	}
}
