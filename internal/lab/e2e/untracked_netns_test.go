//go:build nightly

package e2e

import (
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFirstHourCaseOfAnUntrackedServerThatBindsTheAddress follows the hint, with real systemd and HAProxy.
func TestFirstHourCaseOfAnUntrackedServerThatBindsTheAddress(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --now --vip "+documentedVIP.String()+"/24"))+" --now")
	f.waitOwner(documentedVIP, lb1)
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/haproxy/haproxy.cfg", "frontend web\n mode http\n timeout client 5s\n bind "+documentedVIP.String()+":80\n http-request return status 200\n", 0o644))
	}
	f.runAll("systemctl restart haproxy || true")
	f.prints(lb1, "raftvip status", "service haproxy has failed on "+lb2.Name)
	f.run(lb2, advised(t, f.run(lb1, "raftvip status || true"), `(echo .*systemctl enable --now haproxy)`)[0])
	f.awaitHealthyPair()
}
