//go:build nightly

package e2e

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestAnsibleChangesARunningClusterSafely has the role refuse a bad file, reload, upgrade and restart a running cluster.
func TestAnsibleChangesARunningClusterSafely(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newControlNode(t, 4)
	// The member with the lowest address founds the cluster: here the witness, whose file has no address.
	get[string](t)(c.shell(`openssl rand -hex 32 >secret; sed -i 's/2\.11,/2.14,/; t; s/2\.14,/2.11,/' inventory.yml`))
	best := c.machines[3]
	get[string](t)(c.play("--check"))
	get[string](t)(c.play(""))
	c.waitOwner(documentedVIP, best)
	c.changesNothing("--check")

	if out, err := c.play("-e raftvip_priority=high"); err == nil || !strings.Contains(out, "failed to validate") {
		t.Fatalf("a file with an error was not refused:\n%s", out)
	}
	c.run(best, "raftvip check-config")

	c.judgeP1()
	changes := `-e '{raftvip_vips: [192.0.2.10/24, 192.0.2.20/24], raftvip_raft: {dscp: 0, hook_overlap: on, knock: off, metrics_listen: "127.0.0.1:7356"}}' -e raftvip_package_file=` + quickDeb(t, "1.1")
	out := get[string](t)(c.play(changes))
	for _, task := range []string{"Wait until the cluster can spare a voter", "Take the step"} {
		if n := strings.Count(out, task); n != 2*len(c.machines) {
			t.Errorf("%q ran %d times, want once for each upgrade and each restart:\n%s", task, n, out)
		}
	}
	c.waitOwner(netip.MustParseAddr("192.0.2.20"), best)
	for _, m := range c.machines {
		c.run(m, "dpkg-query --show raftvip | grep -F 1.1 && curl --fail http://127.0.0.1:7356/healthz")
	}
	t.Log(c.run(best, "raftvip history"))
	c.changesNothing(changes)

	// With one of four voters away, the role must not restart another.
	c.run(c.machines[1], "systemctl stop raftvip")
	c.eventually("the cluster to miss it", func() error {
		_, err := best.Must(c.ctx, "raftvip status 2>&1 | grep '4 nodes, 3 reachable'")
		return err
	})
	if out, err := c.play("--limit lb1 -e raftvip_retries=1 -e raftvip_package_file=" + quickDeb(t, "1.2")); err == nil || !strings.Contains(out, "can spare a voter") {
		t.Errorf("the play did not stop:\n%s", out)
	}
	c.run(best, "dpkg-query --show raftvip | grep -F 1.1")
}

// TestAnsiblePair: the inventory of two nodes gives a pair that survives a loss, and an upgrade
// restarts both nodes without an outage. The address follows the service in raftvip_services.
func TestAnsiblePair(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newControlNode(t, 2)
	must(t, c.lab.RouteVia(t.Context(), c.lab.Client(0)))
	for _, m := range c.machines {
		must(t, StartHAProxy(c.ctx, m))
	}
	get[string](t)(c.shell("openssl rand -hex 32 >secret; mv pair.yml inventory.yml"))
	get[string](t)(c.play(""))
	get[string](t)(c.shell("cp " + quickDeb(t, "1.1") + " raftvip.deb"))
	get[string](t)(c.play(""))
	c.run(c.machines[0], "timeout 30 sh -c 'until raftvip status | grep \"survives the loss of 1\"; do sleep 0.2; done'")
	if out := c.run(c.machines[0], "raftvip history"); !strings.Contains(out, "lb1 kept the addresses") || strings.Contains(out, "stand-in") || strings.Contains(out, "quorum") {
		t.Errorf("the upgrade has not left the address in place:\n%s", out)
	}
	c.waitOwner(documentedVIP, c.machines[0])
	c.run(c.machines[0], "systemctl stop haproxy")
	c.waitOwner(documentedVIP, c.machines[1])
	c.prints(c.machines[1], "raftvip status", "service haproxy is down on lb1")
}
