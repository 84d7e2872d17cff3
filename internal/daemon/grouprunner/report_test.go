package grouprunner

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

// Instances with "vrrp only" are none of the cluster's, and do not count there.
func TestSplitReport(t *testing.T) {
	c, _ := config.LoadBytes("x", []byte("vrrp_instance A {\nvirtual_router_id 1\n}\nvrrp_instance P {\nvrrp only\ninterface eth0\nvirtual_router_id 2\nversion 2\n}\n"),
		config.Options{HostName: "h"})
	if c == nil {
		t.Fatal("not loaded")
	}
	all := check.Combine([]check.InstanceReport{
		{Name: "A", Effective: 100, Ready: true}, {Name: "P", Effective: 50, Ready: false, Faults: []string{"bad"}},
	})
	group := splitReport(all, c, state.New(), func(string) bool { return true })
	if group.Priority != 100 || !group.Ready || len(group.Faults) != 0 || len(group.Instances) != 1 {
		t.Errorf("group: %+v", group)
	}
	claiming := state.New()
	for _, in := range c.Instances {
		claiming.Instances = append(claiming.Instances, state.Instance{Name: in.Name})
	}
	if got := splitReport(all, c, claiming, func(string) bool { return true }); len(got.Instances) != len(all.Instances) {
		t.Errorf("the checks of an instance that the cluster still has are ignored: %+v", got)
	}
	if none := splitReport(all, c, state.New(), func(string) bool { return false }); len(none.Instances) != 0 || !none.Ready {
		t.Errorf("a group without instances in this file: %+v", none)
	}
	if got := placement.InstancesOf(c); len(got) != 1 || got[0].Name != "A" {
		t.Errorf("the cluster's: %+v", got)
	}
}

func TestReportBeforeTheGroupsAreKnown(t *testing.T) {
	whole := check.Combine([]check.InstanceReport{{Name: "a"}, {Name: "b"}})
	for ownership, want := range map[config.Ownership]int{config.Together: 2, config.Separate: 0} {
		var file config.Config
		file.Raft.Ownership = ownership
		if got := groupReport(whole, &file, state.New(), state.DefaultGroup).Instances; len(got) != want {
			t.Errorf("ownership %s: the default group has %v, want %d instances", ownership, got, want)
		}
	}
}

func TestInstanceCountsUntilItsAddressesHaveLeft(t *testing.T) {
	whole, address := check.Combine([]check.InstanceReport{{Name: "a", Effective: 143}}), netip.MustParsePrefix("192.0.2.1/24")
	s := state.New()
	s.Instances = []state.Instance{{Name: "a", Group: state.DefaultGroup, Addresses: []state.Address{{Prefix: address}}}}
	s.Holders = map[netip.Addr]state.Holder{address.Addr(): {Group: "g1.1", Leaving: 7}}
	for id, want := range map[string]int{"g1.1": 1, state.DefaultGroup: 1, "g1.2": 0} {
		if got := groupReport(whole, &config.Config{}, s, id).Instances; len(got) != want {
			t.Errorf("group %s has %v, want %d instances", id, got, want)
		}
	}
}
