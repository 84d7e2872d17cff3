//go:build nightly

package e2e

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestCloudCaseUpgradeKeepsTheGuarantee(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: vip4, Delay: cloudDelay, Bits: 24})
	const release = "550391960339296e03165dcda26bc5d9f8333726" // 0.4.0, the last without fencing provider
	old := get[string](t)(buildCommit(t.TempDir(), release, "./cmd/raftvip", "./cmd/raftvip-cloud"))
	write := func(n *Node, lines ...string) {
		get[string](t)(n.WriteFile("raftvip.conf", p.Block(n.Host, lines...)+
			"vrrp_instance WEB {\n interface eth0\n virtual_ipaddress {\n "+vip4.String()+"/24 announce cloud aws private_ip\n }\n}\n"))
	}
	for _, n := range p.Nodes {
		n.binary = old
		write(n)
	}
	must(t, p.Found(bounded(t, time.Minute), "--force")) // the network answers all ARP
	for _, n := range p.Nodes {
		get[time.Duration](t)(n.Stop())
		n.binary = binary(t)
		must(t, n.Start())
		owner := get[*Node](t)(p.WaitAgreed(bounded(t, time.Minute), ""))
		p.reaches(t, owner.Host)
		must(t, p.WaitHeldBy(bounded(t, time.Minute), owner, vip4))
		if lo := get[string](t)(n.Host.Exec(t.Context(), "ip", "address", "show", "lo")); strings.Contains(lo, vip4.String()) {
			t.Errorf("%s has a copy:\n%s", n.Name, lo)
		}
	}
	statusSays(t, p.a, "", "tiebreak owner")
	if doctor := get[Result](t)(p.a.Run(t.Context(), "doctor")); !strings.Contains(doctor.Stdout, "fencing provider") {
		t.Errorf("doctor does not name the keyword: %v", doctor)
	}
	p.servesThrough(t, "adding the keyword, and a transfer", func() {
		for _, n := range p.Nodes {
			write(n, "fencing provider")
			run(t, n, "reload")
		}
		statusSays(t, p.a, "healthy", "tiebreak cloud")
		run(t, p.a, "transfer")
	})
}
