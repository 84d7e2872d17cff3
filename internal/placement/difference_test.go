package placement

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// largeFile loads a file with the addresses spread over the instances.
func largeFile(instances, addresses int) (*config.Config, []config.Diagnostic) {
	var b strings.Builder
	for i := range instances {
		fmt.Fprintf(&b, "vrrp_instance V%d {\nvirtual_ipaddress {\n", i)
		for a := i; a < addresses; a += instances {
			fmt.Fprintf(&b, "10.1.%d.%d/16\n", a/250, 1+a%250)
		}
		b.WriteString("}\n}\n")
	}
	return config.LoadBytes("large.conf", []byte(b.String()), config.Options{HostName: "lb1"})
}

func TestFileHasTheClustersLimits(t *testing.T) {
	for _, tt := range []struct {
		instances, addresses int
		want                 string
	}{
		{state.MaxInstances, state.MaxAddresses, ""},
		{state.MaxInstances + 1, 2000, "1025 instances; must be at most 1024"},
		{1, state.MaxAddresses + 1, "large.conf:4099"},
	} {
		c, diags := largeFile(tt.instances, tt.addresses)
		if (c != nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(diags), tt.want) {
			t.Errorf("%+v: loaded: %v", tt, c != nil)
		}
	}
}

// Allocations stand in for time, which depends on the machine.
func TestComparisonIsLinear(t *testing.T) {
	cost := func(addresses int) float64 {
		before, _ := largeFile(1, addresses-1)
		after, _ := largeFile(1, addresses)
		return testing.AllocsPerRun(1, func() {
			if lines := Difference(InstancesOf(before), InstancesOf(after), 0, 0); len(lines) != 1 {
				t.Errorf("differences: %q", lines)
			}
		})
	}
	if small, large := cost(100), cost(400); large > 5*small {
		t.Errorf("%v allocations for 100 addresses, %v for 400", small, large)
	}
}

func TestReloadKeepsLinkLocalAddressOfAnotherLink(t *testing.T) {
	gateway := netip.MustParsePrefix("fe80::1/64")
	for _, tt := range []struct {
		addedTo, iface, dev string
		want                int
	}{
		{"default", "eth0", "", 2}, {"default", "eth1", "eth0", 2}, {"V", "eth0", "", 2}, {"V", "eth1", "eth0", 2},
		{"default", "eth1", "", 1}, {"V", "eth0", "eth1", 1},
	} {
		have := []state.Instance{{Name: tt.addedTo, Addresses: []state.Address{{Prefix: gateway, Dev: "eth1", Added: true}}}}
		c := &config.Config{Instances: []*config.Instance{{Name: "V", Interface: tt.iface, Addresses: []config.Address{{Prefix: gateway, Dev: tt.dev}}}}}
		got, addresses := Proposal(have, InstancesOf(c), c), 0
		for _, in := range got {
			addresses += len(in.Addresses)
		}
		if drift := Difference(got, InstancesOf(c), 0, 0); addresses != tt.want || len(drift) > 0 {
			t.Errorf("%+v: %d addresses, drift %q", tt, addresses, drift)
		}
	}
}
