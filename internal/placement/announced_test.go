package placement

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/vip"
)

// What the file has announced by something else than ARP alone is quiet; what it does not know is not.
func TestAddressesWithoutARPAnnouncerSendNoARP(t *testing.T) {
	c := read(t, `vrrp_instance V {
interface eth0
virtual_router_id 51
virtual_ipaddress {
10.0.0.1/24
10.0.0.2/24 announce arp announce exec /x
10.0.0.3/24 announce exec /x
}
announce none
}`)
	instances := InstancesOf(c)
	instances = append(instances, state.Instance{Name: "W", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.4/24"), Dev: "eth0"}}})
	p := resolvedGroup{instances: instances, config: c}
	p.fill(Resolve(instances, c, []vip.Link{{Index: 2, Name: "eth0", Up: true, Running: true}}, nil), vip.DefaultSchedule())
	var got []bool
	for _, a := range p.addrs {
		got = append(got, a.Schedule.Quiet)
	}
	if len(got) != 4 || !got[0] || got[1] || !got[2] || got[3] {
		t.Errorf("quiet: %v", got)
	}
}
