package placement

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// TestFaultOfAnInstanceExcludesItsSyncGroup: a fault of one instance is that of its vrrp_sync_group, and leaves the others
// where some address is left.
func TestFaultOfAnInstanceExcludesItsSyncGroup(t *testing.T) {
	c := &config.Config{Instances: []*config.Instance{{Name: "A"}, {Name: "B"}, {Name: "C", SyncGroup: "G"}, {Name: "D", SyncGroup: "G"}, {Name: "new"}}}
	address := []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}}
	var all []state.Instance
	for _, name := range []string{"A", "B", "C", "D", "by vip add"} {
		all = append(all, state.Instance{Name: name, Addresses: address})
	}
	empty := []state.Instance{{Name: "A", Addresses: address}, {Name: "B"}}
	for _, tt := range []struct {
		name      string
		instances []state.Instance
		faults    []string
		want      []string
	}{
		{"none", all, nil, nil},
		{"one", all, []string{"B"}, []string{"B"}},
		{"a member of a sync group", all, []string{"D"}, []string{"C", "D"}},
		{"all but one", all[:4], []string{"A", "C"}, []string{"A", "C", "D"}},
		{"all", all[:4], []string{"A", "B", "C"}, nil},
		{"one that the cluster does not have", all, []string{"new", "A"}, nil},
		{"no address would be left", empty, []string{"A"}, nil},
		{"one without addresses", empty, []string{"B"}, nil},
	} {
		faults := map[string][]string{"A": nil}
		for _, name := range tt.faults {
			faults[name] = []string{"down"}
		}
		got := outage(tt.instances, c, faults)
		if !slices.Equal(got.Instances, tt.want) || got.Addresses != len(tt.want) {
			t.Errorf("%s: %+v", tt.name, got)
		}
		if want := "instance " + slices.Concat(tt.faults, []string{""})[0] + ": down"; got.Addresses > 0 && got.Reason != want {
			t.Errorf("%s: reason %q", tt.name, got.Reason)
		}
	}
}
