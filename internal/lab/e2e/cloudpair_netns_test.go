package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// cloudDelay is the provider's delay in most tests. A move that silenced the old holder would cost that much.
const cloudDelay = 3 * time.Second

var cloudDriverBuilt sync.Once

// startCloud turns a lab's network into that of a provider, and builds the driver.
func startCloud(t *testing.T, lab *netlab.Lab, o CloudOptions) *Cloud {
	t.Helper()
	cloudDriverBuilt.Do(func() { must(t, BuildDriver(t.Context(), binary(t), "raftvip-cloud")) })
	c := get[*Cloud](t)(StartCloud(t.Context(), lab, o))
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

// give does what a person does in the console of AWS. The machine "" unassigns the address.
func (c *Cloud) give(machine string) { c.Fake.(*cloudfake.AWS).Reassign(machine, c.VIP) }

// gapDuring returns the longest time in which a client got no answer.
func (c *Cloud) gapDuring(t *testing.T, what string, event func()) time.Duration {
	t.Helper()
	r := get[Requests](t)(RequestDuring(c.Router, c.VIP, 20*time.Millisecond, func() error { event(); return nil }))
	t.Logf("%s: %+v", what, r)
	return r.Gap
}

// servesThrough fails if an event costs a client a good part of the provider's delay.
func (c *Cloud) servesThrough(t *testing.T, what string, event func()) {
	t.Helper()
	if gap := c.gapDuring(t, what, event); gap > c.Delay*2/3 {
		t.Errorf("%s: no answer for %v", what, gap)
	}
}

// reaches waits until a client gets answers from a host.
func (c *Cloud) reaches(t *testing.T, h *netlab.Host) {
	t.Helper()
	netlab.MustWait(t, time.Minute, "clients to reach "+h.Name(), func() error {
		if c.Holder() != h {
			return errors.New("the provider delivers elsewhere")
		}
		return c.Router.Do(func() error { return getOnce(c.VIP) })
	})
}

// A cloudPair is two nodes with a web server each, whose files only point to the test's provider.
type cloudPair struct {
	*Cluster
	*Cloud
	a, b *Node
}

func newCloudPair(t *testing.T, o CloudOptions) cloudPair {
	t.Helper()
	path := binary(t)
	t.Parallel()
	c := New(netlab.ForTest(t, netlab.Options{Nodes: 2}), path)
	p := cloudPair{c, startCloud(t, c.Lab, o), c.Nodes[0], c.Nodes[1]}
	for _, n := range c.Nodes {
		var lines []string
		if o.Provider == "hetzner" {
			lines = []string{"credentials " + get[string](t)(n.WriteFile("token", "secret\n"))}
		}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", p.Block(n.Host, lines...)))
		serveHTTP(t, n.Host)
	}
	return p
}

func serveHTTP(t *testing.T, h *netlab.Host) {
	t.Helper()
	var ln net.Listener
	must(t, h.Do(func() (err error) { ln, err = net.Listen("tcp4", ":80"); return err }))
	server := http.Server{Handler: http.NotFoundHandler()}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(ln) }) // until Close
	t.Cleanup(func() { _ = server.Close(); serving.Wait() })
}

// statusSays waits until the status of a node begins with a verdict, and has a text.
func statusSays(t *testing.T, n *Node, verdict, text string) {
	t.Helper()
	netlab.MustWait(t, time.Minute, "the status to say "+verdict+" and "+text, func() error {
		r, err := n.Run(t.Context(), "status")
		if err == nil && !(strings.HasPrefix(r.Stdout, verdict) && strings.Contains(r.Stdout, text)) {
			time.Sleep(300 * time.Millisecond)
			return fmt.Errorf("%v", r)
		}
		return err
	})
}

// survives founds the pair, and takes it through planned work, a failed API, a split and a power loss.
func (p cloudPair) survives(t *testing.T, cloud string, moves func(t *testing.T, what string, event func())) {
	must(t, p.Found(bounded(t, time.Minute), "--vip", p.VIP.String(), "--cloud", cloud))
	statusSays(t, p.b, "healthy", "a program on a standby reaches that standby")
	if out := run(t, p.b, "doctor"); strings.Contains(out, "subnet") || strings.Contains(out, "ARP") {
		t.Errorf("doctor expects an Ethernet:\n%s", out)
	}
	moves(t, "transfer", func() {
		if run(t, p.a, "transfer"); p.Holder() != p.b.Host {
			t.Error("transfer has returned before the provider has moved the address")
		}
	})
	p.servesThrough(t, "a restart without the API", func() {
		p.SetAPI(APIFails)
		get[time.Duration](t)(p.b.Stop())
		run(t, p.b, "cleanup")
		time.Sleep(p.Delay)
		must(t, p.b.Start())
		statusSays(t, p.b, "degraded", "not verified")
	})
	p.SetAPI(APIWorks)
	statusSays(t, p.a, "healthy: n1", "tiebreak cloud")
	before := p.Moves()
	moves(t, "a split", func() {
		must(t, p.Split(true))
		statusSays(t, p.a, "unknown", "moved the addresses away")
		p.reaches(t, p.b.Host)
		must(t, p.Split(false))
		statusSays(t, p.a, "healthy: n2", "")
	})
	if got := p.Moves() - before; got != 1 {
		t.Errorf("the split has moved the address %d times", got)
	}
	p.gapDuring(t, "a power loss", func() {
		must(t, errors.Join(p.Lab.LinkDown(p.b.Host), p.b.Kill()))
		p.reaches(t, p.a.Host)
	})
	if out := run(t, p.b, "cleanup", "--all"); !strings.Contains(out, "removed "+p.VIP.String()) {
		t.Errorf("cleanup --all prints %q", out)
	}
	t.Log(run(t, p.a, "history"))
}

func TestCloudPairServesWhileTheProviderMoves(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "hetzner", VIP: publicVIP, Delay: cloudDelay, Bits: 32})
	p.survives(t, "hetzner", p.servesThrough)
}

func TestInitAndJoinTestTheCloudFirst(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: vip4, Bits: 24})
	initArgs, forbidden := []string{"init", "--name", "n1", "--token-uses", "1", "--cloud", "aws", "--vip"}, cloudfake.Faults{Forbid: "AssignPrivateIpAddresses"}
	fails(t, p.a, 1, []string{"is not in subnet", `--cloud "aws route TABLE`}, append(initArgs, "192.0.2.10")...)
	p.Fake.Set(forbidden)
	fails(t, p.a, 1, []string{"ec2:AssignPrivateIpAddresses", "docs/cloud/aws.md"}, append(initArgs, vip4.String())...)
	p.Fake.Set(cloudfake.Faults{})
	fails(t, p.a, 1, []string{"eth7", "leave the interface out"}, append(initArgs, "192.0.2.10@eth7")...)
	p.give(strangerName)
	fails(t, p.a, 1, []string{"eni-" + strangerName, "--force"}, append(initArgs, vip4.String())...)
	p.give("")
	ticket := get[Ticket](t)(TicketFrom(run(t, p.a, append(initArgs, vip4.String())...)))
	must(t, p.a.Start())
	p.reaches(t, p.a.Host)
	p.Fake.Set(forbidden)
	joinArgs := []string{"join", ticket.Host, "--name", "n2", "--token", ticket.Token}
	fails(t, p.b, 1, []string{"ec2:AssignPrivateIpAddresses"}, joinArgs...)
	p.Fake.Set(cloudfake.Faults{Forbid: "DescribeInstanceTypes"})
	// The refusal has not used the token up.
	if r := get[Result](t)(p.b.Run(t.Context(), joinArgs...)); r.Code != 0 || !strings.Contains(r.Stderr, "DescribeInstanceTypes") {
		t.Errorf("join must succeed, and print the provider's warning: %v", r)
	}
}

func TestPlainPairInAnUnknownCloudIsNotHealthy(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: vip4, Bits: 24})
	must(t, p.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24")) // although the network answers for the address
	statusSays(t, p.b, "degraded", "but clients may be unserved: not verified: the owner")
	statusSays(t, p.b, "degraded", "--cloud PROVIDER")
	run(t, p.b, "set", "--cloud", "aws")
	statusSays(t, p.b, "healthy", "tiebreak cloud")
	p.reaches(t, p.Node(status(t, p.b).Groups[0].Owner).Host)
	if out := run(t, p.b, "doctor"); strings.Contains(out, "raftvip reload") {
		t.Errorf("doctor takes the setting for a change of the file:\n%s", out)
	}
}
