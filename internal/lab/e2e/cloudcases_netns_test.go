//go:build nightly

package e2e

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config"
)

func TestCloudCaseHetznerPage(t *testing.T) {
	f := newCloudFleet(t)
	c := f.moveInto(CloudOptions{Provider: "hetzner", VIP: publicVIP, Delay: cloudDelay, Bits: 32}, "credentials "+config.CloudCredentials)
	const found = "raftvip init --vip 198.51.100.7 --cloud hetzner"
	f.prints(f.machines[0], found, config.CloudCredentials+" does not exist")
	must(t, f.machines[0].WriteFile(config.CloudCredentials, "outdated\n", 0o600))
	f.prints(f.machines[0], "mv /usr/sbin/raftvip-cloud /tmp; "+found+"; mv /tmp/raftvip-cloud /usr/sbin", "install the package raftvip-cloud")
	for _, m := range f.machines {
		f.run(m, "echo t0ps3cret >token")
	}
	c.failsOverAsPrinted(t, f.guide("docs/cloud/hetzner.md"))
	f.run(f.machines[0], "! { journalctl; raftvip status --json; raftvip doctor; } | grep -r t0ps3cret - /var/lib/raftvip")
}

func TestCloudCaseOpenStackPageWithAFloatingIP(t *testing.T) {
	f := newCloudFleet(t)
	c := f.moveInto(CloudOptions{Provider: "openstack", VIP: publicVIP, Delay: cloudDelay, Bits: 24}, "credentials "+config.CloudCredentials)
	for _, m := range f.machines {
		f.run(m, `echo 'clouds: {openstack: {auth_type: v3applicationcredential, auth: {auth_url: "`+c.URL+
			`/identity/", application_credential_id: id, application_credential_secret: secret}}}' >clouds.yaml`)
	}
	g := f.guide("docs/cloud/openstack.md")
	g.take()                 // TestOVN types the other set-up
	slices.Reverse(g.blocks) // "Test the failover as above"
	c.failsOverAsPrinted(t, g)
}

func TestCloudCaseTwoZones(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: netip.MustParseAddr("172.31.255.10"), Delay: 10 * time.Second, Bits: 31})
	p.survives(t, "aws route rtb-1", p.servesThrough)
}

// Hetzner removes an alias before it adds it elsewhere.
func TestCloudCaseNoDeliveryDuringAMove(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "hetzner", VIP: privateVIP, Delay: cloudDelay, Bits: 32})
	p.survives(t, "hetzner", func(t *testing.T, what string, event func()) {
		if gap := p.gapDuring(t, what, event); gap < p.Delay/2 || gap > 2*p.Delay {
			t.Errorf("%s: no answer for %v, want about the provider's %v", what, gap, p.Delay)
		}
	})
}

// The previous release founds the pair with --cloud. Each version takes the address from the other, also in a split.
func TestCloudCaseUpgradeUnderTraffic(t *testing.T) {
	binary(t)
	previous := get[string](t)(buildPrevious(t.TempDir(), "./cmd/raftvip", "./cmd/raftvip-cloud")) // before the parallel tests, which a compiler would stall
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: vip4, Delay: cloudDelay, Bits: 24})
	p.a.binary, p.b.binary = previous, previous
	must(t, p.Found(bounded(t, time.Minute), "--vip", p.VIP.String(), "--cloud", "aws"))
	settlesOn := func(owner *Node) {
		p.reaches(t, owner.Host)
		for _, n := range p.Nodes {
			statusSays(t, n, "healthy: "+owner.Name, "tiebreak cloud")
		}
	}
	upgrade := func(n *Node) {
		get[time.Duration](t)(n.Stop())
		n.binary = binary(t)
		run(t, n, "cleanup") // as the unit does
		must(t, n.Start())
	}
	splitUntilYields := func(owner *Node) {
		time.Sleep(message.CloudDrivers[p.Provider].Timeout) // a newer owner may still have its turn to ask
		must(t, p.Split(true))
		statusSays(t, owner, "unknown", "moved the addresses away")
		time.Sleep(2 * p.Delay) // time for a wrong move back
		must(t, p.Split(false))
	}
	settlesOn(p.a)
	for _, step := range []struct {
		name  string
		do    func()
		owner *Node
		moves int
	}{
		{"the standby's upgrade", func() { upgrade(p.b) }, p.a, 0},
		{"a transfer to the new version", func() { run(t, p.a, "transfer") }, p.b, 1},
		{"a drain of the new version", func() { run(t, p.b, "drain"); run(t, p.b, "undrain") }, p.a, 1},
		{"a split while the old version owns", func() { splitUntilYields(p.a) }, p.b, 1},
		{"a split while the new version owns", func() { splitUntilYields(p.b) }, p.a, 1},
		{"the owner's upgrade", func() { upgrade(p.a) }, p.b, 1},
	} {
		before := p.Moves()
		p.servesThrough(t, step.name, func() { step.do(); settlesOn(step.owner) })
		if got := p.Moves() - before; got != step.moves {
			t.Errorf("%s has moved the address %d times, want %d", step.name, got, step.moves)
		}
	}
	p.gapDuring(t, "a power loss", func() {
		must(t, errors.Join(p.Lab.LinkDown(p.b.Host), p.b.Kill()))
		p.reaches(t, p.a.Host)
	})
}
