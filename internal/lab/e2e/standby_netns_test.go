//go:build nightly

package e2e

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFirstHourCaseOfAStandbyThatWouldFail uses real systemd, HAProxy and certificates.
func TestFirstHourCaseOfAStandbyThatWouldFail(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	const renew = "cd /etc/haproxy && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -keyout site.pem -out site.pem -days "
	f.runAll(renew + "5")
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/haproxy/haproxy.cfg", "frontend web\n mode http\n timeout client 5s\n bind :80\n bind :443 ssl crt /etc/haproxy/site.pem\n http-request return status 200\n", 0o644))
	}
	f.runAll("systemctl enable haproxy && systemctl restart haproxy")
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --now --service haproxy --vip "+documentedVIP.String()+"/24"))+" --now")
	f.waitOwner(documentedVIP, lb1)
	f.run(lb2, "raftvip status --wait 1m")
	doctor := func(wantCertificate string) {
		t.Helper()
		out := f.run(lb1, "raftvip doctor || true")
		if strings.Contains(out, "the certificate") != (wantCertificate != "") || !strings.Contains(out, wantCertificate) {
			t.Errorf("want %q about a certificate:\n%s", wantCertificate, out)
		}
		if !strings.Contains(out, "haproxy: the configuration differs from that of lb1 in /etc/haproxy/site.pem [") {
			t.Errorf("doctor does not name the one file that differs:\n%s", out)
		}
	}
	doctor("")
	f.runAll(renew + "90")
	f.run(lb1, "systemctl reload haproxy")
	doctor("the certificate on port 443 expires on ")

	const failed = "the last reload of service haproxy has failed on lb2"
	for _, cure := range []string{"reload", "restart"} {
		f.run(lb2, "echo typo >>/etc/haproxy/haproxy.cfg && ! systemctl reload haproxy")
		f.prints(lb1, "raftvip status", failed)
		f.run(lb2, "sed -i /typo/d /etc/haproxy/haproxy.cfg && systemctl "+cure+" haproxy")
		f.prints(lb1, "raftvip status | grep -q reload || echo gone", "gone")
	}
	f.awaitHealthyPair()
	doctor("")

	// Tracking must not give a reload to a service that has none, or reload-or-restart would do nothing.
	must(t, lb1.WriteFile("/etc/systemd/system/plain.service", "[Service]\nExecStart=/bin/sleep 1d\n", 0o644))
	f.run(lb1, "systemctl start plain && raftvip service track plain")
	f.prints(lb1, "ls /run/raftvip-track", "plain")
	f.run(lb1, "systemctl show plain -p CanReload | grep =no")
}
