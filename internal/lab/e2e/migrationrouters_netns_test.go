//go:build nightly

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Each script makes a router answer ARP for the lower half of the subnet, except for the two nodes.
const (
	// Linux's proxy ARP answers an announcement within 0.8 s, and never a probe.
	proxyARP = `ip link add uplink up type veth peer name provider; ip link set provider up
		ip route add 192.0.2.0/25 dev uplink; ip route add 192.0.2.11 dev eth0; ip route add 192.0.2.12 dev eth0
		sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.eth0.proxy_arp=1`
	// With a local route, the router answers both at once.
	localRoute = `ip route add local 192.0.2.0/25 dev lo; ip route add table local 192.0.2.11 dev eth0; ip route add table local 192.0.2.12 dev eth0
		sysctl -w net.ipv4.conf.eth0.accept_local=1`
)

func TestMigrationCaseBehindTwoRoutersWithProxyARP(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for _, tt := range []struct{ name, router, duplicate, keyword string }{
		{name: "proxy_arp", router: proxyARP, duplicate: proxyARP},
		{name: "use_vmac", router: proxyARP, keyword: "use_vmac"},
		{name: "local route", router: localRoute, keyword: "virtual_ipaddress_excluded {\n192.0.2.20/24\n}"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			binary(t)
			t.Parallel()
			f := bootFleet(t, netlab.Options{Nodes: 2, Clients: 4})
			must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
			f.installPatient()
			f.keepalivedPair(documentedVIP, "", tt.keyword)
			f.startKeepalived(documentedVIP)
			exec1(t, f.lab.Client(1), "sh", "-ec", tt.router)
			exec1(t, f.lab.Client(2), "sh", "-ec", tt.router)
			for _, m := range f.machines { // the answers of the first router all come first
				must(t, f.lab.Delay(f.lab.Client(2), m.Host, 2*time.Millisecond))
			}
			lb1, lb2, duplicate := f.machines[0], f.machines[1], f.lab.Client(3)
			// A router's reply for any of these addresses would send a backend's traffic to that router.
			const backendMAC = "02:00:00:00:0b:0b"
			f.runAll("for i in $(seq 21 127); do ip neigh add 192.0.2.$i lladdr " + backendMAC + " dev eth0 nud stale || true; done")
			backends := func(m *netlab.Machine) int { return strings.Count(f.run(m, "ip neigh"), backendMAC) }
			before := []int{backends(lb1), backends(lb2)}

			if out := f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate"))+" 2>&1"); !strings.Contains(out, "The migration is complete") {
				t.Errorf("migrate on the second machine did not complete:\n%s", out)
			}
			// The owner defends its address every 10 s, and the routers answer that too.
			time.Sleep(12 * time.Second)
			if got := f.claimants(lb2); len(got) > 0 {
				t.Errorf("after the migration, status has the conflicts %q, want none", got)
			}
			after := []int{backends(lb1), backends(lb2)}
			keptAll := slices.Equal(after, before) && !slices.Contains(before, 0)
			if tt.router == proxyARP && !keptAll { // a router with a local route answers the nodes' own requests at once anyway
				t.Errorf("the nodes knew %v neighbours before the migration, and know %v of them now", before, after)
			}

			exec1(t, duplicate, "sh", "-ec", tt.duplicate+"\nip address add "+documentedVIP.String()+" dev eth0")
			claim(t, duplicate, documentedVIP)
			time.Sleep(35 * time.Second) // one claim alone is an outage for 30 s
			if got, want := f.claimants(lb2), []string{duplicate.MAC(netlab.Front).String()}; !slices.Equal(got, want) {
				t.Errorf("beside a duplicate, status has the conflicts %q, want %q", got, want)
			}
			f.prints(lb2, "raftvip status", "outage: ")

			if excused := f.lab.Client(1); tt.router == proxyARP { // a router with a local route answers probes anyway
				exec1(t, excused, "ip", "address", "add", documentedVIP.String(), "dev", "eth0")
				claim(t, excused, documentedVIP)
				f.eventually("a conflict with a router that has taken the address", func() error {
					if got := f.claimants(lb2); !slices.Contains(got, excused.MAC(netlab.Front).String()) {
						return fmt.Errorf("status has the conflicts %q", got)
					}
					return nil
				})
			}
		})
	}
}

// claimants returns the MAC addresses of the machines that, by the status on m, claim a virtual address.
func (f *fleet) claimants(m *netlab.Machine) (macs []string) {
	f.t.Helper()
	var st api.Status
	must(f.t, json.Unmarshal([]byte(get[netlab.Output](f.t)(m.Run(f.ctx, "raftvip status --json")).Stdout), &st))
	for _, n := range st.Nodes {
		for _, c := range n.Claims {
			macs = append(macs, c.MAC)
		}
	}
	return macs
}
