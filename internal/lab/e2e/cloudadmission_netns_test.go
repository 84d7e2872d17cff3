package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// pairWithAPI returns two nodes in these zones, whose files have only the block that points to a provider's API.
// The provider delivers nothing.
func pairWithAPI[F http.Handler](t *testing.T, provider string, zones [2]string, newFake func(...cloudfake.Machine) F) (*Cluster, F) {
	t.Helper()
	path := binary(t)
	cloudDriverBuilt.Do(func() { must(t, BuildDriver(t.Context(), path, "raftvip-cloud")) })
	c := New(netlab.ForTest(t, netlab.Options{Nodes: 2}), path)
	var ln net.Listener
	must(t, c.Lab.Client(0).Do(func() (err error) {
		ln, err = net.Listen("tcp", c.Lab.Client(0).Addr4(netlab.Front).String()+":0")
		return err
	}))
	var machines []cloudfake.Machine
	for i, n := range c.Nodes {
		machines = append(machines, cloudfake.Machine{Name: n.Name, MAC: n.Host.MAC(netlab.Front).String(), Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Zone: zones[i]})
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("cloud %s {\n driver %[1]s\n endpoint http://%s\n metadata http://%[2]s/machine/%s\n}\n", provider, ln.Addr(), n.Name)))
	}
	fake := newFake(machines...)
	server := http.Server{Handler: fake}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // until Close
	t.Cleanup(func() { _ = server.Close(); serving.Wait() })
	return c, fake
}

func waitHolder(t *testing.T, holders func() map[string]string, address string, n *Node) {
	t.Helper()
	netlab.MustWait(t, 30*time.Second, n.Name+" to hold "+address, func() error {
		if all := holders(); all[address] != n.Name {
			return fmt.Errorf("the holders are %v", all)
		}
		return nil
	})
}

// doctorWarns waits until doctor has a text, which a driver reports some time after the daemon's start.
func doctorWarns(t *testing.T, n *Node, text string) {
	t.Helper()
	netlab.MustWait(t, time.Minute, "doctor to say "+text, func() error {
		r, err := n.Run(t.Context(), "doctor")
		if err == nil && !strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), text) {
			return fmt.Errorf("%v", r)
		}
		t.Log(r.Stdout)
		return err
	})
}

// TestAzureAddressInAPoolIsRefusedButFailsOver: only the commands that hand such an address to raftvip refuse it.
func TestAzureAddressInAPoolIsRefusedButFailsOver(t *testing.T) {
	c, fake := pairWithAPI(t, "azure", [2]string{}, cloudfake.NewAzure)
	a, b := c.Nodes[0], c.Nodes[1]
	for _, ip := range []netip.Addr{netip.MustParseAddr("10.0.0.50"), netip.MustParseAddr("10.0.0.51")} {
		fake.Give(a.Name, ip)
		fake.Link(ip, "loadBalancerBackendAddressPools", "loadBalancers/front/backendAddressPools/web")
	}
	const pool = "backend pool front/web"
	says := []string{pool, "--force"}

	t.Log(fails(t, a, 1, says, "init", "--vip", "10.0.0.50", "--cloud", "azure").Stderr)
	plain := a.Config
	a.Config = get[string](t)(a.WriteFile("announce.conf", "include "+plain+"\nvrrp_instance V {\n virtual_ipaddress {\n 10.0.0.50 dev lo announce cloud azure nic_ip\n }\n}\n"))
	fails(t, a, 1, says, "init")
	a.Config = plain

	must(t, c.Found(bounded(t, time.Minute), "--vip", "10.0.0.50", "--cloud", "azure", "--force"))
	doctorWarns(t, b, pool)
	fails(t, b, 1, says, "set", "--cloud", "azure")
	fails(t, b, 1, says, "vip", "add", "10.0.0.51")
	if r := get[Result](t)(b.Must(t.Context(), "vip", "add", "10.0.0.51", "--force")); !strings.Contains(r.Stderr, pool) {
		t.Errorf("vip add --force does not name the pool: %v", r)
	}

	get[time.Duration](t)(a.Stop())
	waitHolder(t, fake.Holders, "10.0.0.50", b)
}

func TestGCPAliasInTwoZonesIsWarnedOf(t *testing.T) {
	c, fake := pairWithAPI(t, "gcp", [2]string{"europe-west1-b", "europe-west1-c"}, func(all ...cloudfake.Machine) *cloudfake.GCP {
		return cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"), all...)
	})
	a, b := c.Nodes[0], c.Nodes[1]
	ticket := get[Ticket](t)(TicketFrom(run(t, a, "init", "--name", a.Name, "--vip", "10.0.0.50", "--cloud", "gcp")))
	must(t, a.Start())
	waitHolder(t, fake.Holders, "10.0.0.50", a)

	const noFailover, route = "a zone's outage has no failover", `"gcp route default"`
	r := get[Result](t)(b.Must(t.Context(), "join", ticket.Host, "--token", ticket.Token, "--name", b.Name))
	if said := strings.Join(strings.Fields(r.Stderr), " "); !strings.Contains(said, noFailover) || !strings.Contains(said, route) {
		t.Fatalf("join says:\n%s\nwant %q and %s", r.Stderr, noFailover, route)
	}
	must(t, b.Start())
	must(t, c.WaitFormed(bounded(t, time.Minute)))
	doctorWarns(t, a, noFailover)
	doctorWarns(t, b, route)
}
