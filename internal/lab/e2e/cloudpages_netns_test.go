package e2e

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The addresses of the providers' pages.
var privateVIP, publicVIP = netip.MustParseAddr("10.0.0.50"), netip.MustParseAddr("198.51.100.7")

// newCloudFleet boots two machines with the package and HAProxy, in the subnet of privateVIP.
func newCloudFleet(t *testing.T) *fleet {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	f := bootFleet(t, netlab.Options{Nodes: 2, Subnet4: netip.PrefixFrom(privateVIP, 24).Masked()})
	f.install()
	for _, m := range f.machines {
		must(t, StartHAProxy(f.ctx, m))
	}
	return f
}

// moveInto puts the machines behind a provider. lines are keywords of their cloud block.
func (f *fleet) moveInto(o CloudOptions, lines ...string) *Cloud {
	c := startCloud(f.t, f.lab, o)
	for _, m := range f.machines {
		must(f.t, c.Equip(m, binary(f.t), lines...))
	}
	return c
}

// failsOverAsPrinted types a page's set-up and its test, restarts the service, and switches the new owner off.
func (c *Cloud) failsOverAsPrinted(t *testing.T, g *guide) {
	lb1, lb2 := g.machines[0], g.machines[1]
	g.next()
	c.reaches(t, lb1.Host)
	c.servesThrough(t, "the page's test", g.next)
	if c.Holder() != lb2.Host {
		t.Fatal("the service has stopped before the provider has moved the address")
	}
	g.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	gap := c.gapDuring(t, "a restart of the service", func() { g.run(lb2, "systemctl restart haproxy") })
	if c.Holder() != lb2.Host && gap < time.Second { // a busy machine can make the restart so slow that a move is right
		t.Error("a quick restart has moved the address")
	}
	must(t, lb2.LosePower())
	c.reaches(t, lb1.Host)
}

func TestAWSPage(t *testing.T) {
	f := newCloudFleet(t)
	f.moveInto(CloudOptions{Provider: "aws", VIP: privateVIP, Delay: cloudDelay, Bits: 24}).failsOverAsPrinted(t, f.guide("docs/cloud/aws.md"))
}
