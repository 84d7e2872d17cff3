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
	for _, tt := range []struct{ name, keyword string }{
		{"two addresses", "virtual_ipaddress_excluded {\n192.0.2.20/24\n}"},
		{"use_vmac", "use_vmac"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			binary(t)
			t.Parallel()
			f := bootFleet(t, netlab.Options{Nodes: 2, Clients: 4})
			must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
			f.installPatient()
			f.keepalivedPair(documentedVIP, "", tt.keyword)
			f.startKeepalived(documentedVIP)
			exec1(t, f.lab.Client(1), "sh", "-ec", localRoute)
			exec1(t, f.lab.Client(2), "sh", "-ec", localRoute)
			for _, m := range f.machines { // the answers of the first router all come first
				must(t, f.lab.Delay(f.lab.Client(2), m.Host, 2*time.Millisecond))
			}
			lb1, lb2, duplicate := f.machines[0], f.machines[1], f.lab.Client(3)

			if out := f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate"))+" 2>&1"); !strings.Contains(out, "The migration is complete") {
				t.Errorf("migrate on the second machine did not complete:\n%s", out)
			}
			// The owner defends its address every 10 s, and the routers answer that too.
			time.Sleep(12 * time.Second)
			if got := f.claimants(lb2); len(got) > 0 {
				t.Errorf("after the migration, status has the conflicts %q, want none", got)
			}

			exec1(t, duplicate, "ip", "address", "add", documentedVIP.String(), "dev", "eth0")
			claim(t, duplicate, documentedVIP)
			time.Sleep(35 * time.Second) // one claim alone is an outage for 30 s
			if got, want := f.claimants(lb2), []string{duplicate.MAC(netlab.Front).String()}; !slices.Equal(got, want) {
				t.Errorf("beside a duplicate, status has the conflicts %q, want %q", got, want)
			}
			f.prints(lb2, "raftvip status", "outage: ")
		})
	}
}

func TestMigrationCaseBesideALinuxRouterThatRoutesTheAddressElsewhere(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	f := bootFleet(t, netlab.Options{Nodes: 2, Clients: 2})
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.installPatient()
	f.startNamingHAProxy()
	f.keepalivedPair(documentedVIP, "")
	f.startKeepalived(documentedVIP)
	lb1, lb2, router := f.machines[0], f.machines[1], f.lab.Client(1)
	exec1(t, router, "sh", "-ec", proxyARP)
	// The router's reply for any of these addresses would take a backend's traffic.
	const backendMAC, backends = "02:00:00:00:0b:0b", 107
	f.runAll(fmt.Sprintf("for i in $(seq 21 %d); do ip neigh replace 192.0.2.$i lladdr %s dev eth0 nud stale; done", 20+backends, backendMAC))

	f.servesThrough("the migration", time.Second, func() {
		f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate"))+" || true")
		f.keepsServing(lb1)
	})
	if got, want := f.claimants(lb2), router.MAC(netlab.Front).String(); !slices.Contains(got, want) {
		t.Errorf("status has the conflicts %q, want %s", got, want)
	}
	for _, m := range f.machines {
		if kept := strings.Count(f.run(m, "ip neigh"), backendMAC); kept != backends {
			t.Errorf("%s knows the MAC addresses of %d backends, want %d", m.Name, kept, backends)
		}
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
