package reporting

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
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
			h.join(stateOf("a", old, state.Holder{Group: "g1"}), nil)
		}
		groups := map[string]*groupView{"g2": {Group: snapshot.Group{ID: "g2", Owner: owner.View{Owning: true, Announced: true}}, listed: map[string][]state.Address{"V": tt.listed}}}
		for range 2 {
			var p hook.Present
			var v view
			v.Cluster, v.instances = h.join(stateOf("b", tt.addresses, tt.holder), groups)
			v.present(&config.Instance{Name: "V"}, &p, api.VirtualRouter{}, false)
			if p.Owns != tt.owns || (p.State == hook.Master) != tt.owns {
				t.Errorf("%s: %+v", name, p)
			}
		}
	}
}

// Routes follow Owns, and hooks run when the state or the ownership changes.
func TestLapseChangesNothingForHooksAndRoutes(t *testing.T) {
	for name, tt := range map[string]struct {
		view owner.View
		want hook.State
	}{
		"lapsed":                  {owner.View{Term: 7, GraceUntil: boottime.Now() + time.Hour}, hook.Unknown},
		"resumed in a later term": {owner.View{Term: 8, Owning: true, Announced: true}, hook.Master},
		"after the grace period":  {owner.View{Term: 7, GraceUntil: boottime.Now()}, hook.Backup},
	} {
		tt.view.FirstTerm, tt.view.LastIteration = 7, 1
		c := view{snapshot.Node{Cluster: state.New(), At: boottime.Now()}, map[string]sharedInstance{"V": {group: &groupView{Group: snapshot.Group{Owner: tt.view, Checks: check.Report{Ready: true}}}}}}
		var p hook.Present
		c.present(&config.Instance{Name: "V"}, &p, api.VirtualRouter{}, false)
		if p.State != tt.want || p.Owns != (tt.want != hook.Backup) || p.Ownership.Term != 7 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}
