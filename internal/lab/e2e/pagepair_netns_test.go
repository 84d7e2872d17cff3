//go:build nightly

package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This test takes the README's picture: its pair, after one planned move and one power loss.
func TestFirstHourCasePageOfThePair(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.install()
	lb1, lb2 := f.machines[0], f.machines[1]
	f.startNamingHAProxy()
	f.runAll("systemctl enable haproxy")
	f.found(f.machines, "--vip 192.0.2.10/24 --service haproxy --status-page node:7356")
	settle := func(owner *netlab.Machine) {
		f.awaitPageFrom(owner)
		f.awaitHealthyPair()
		time.Sleep(15 * time.Second) // a service counts as new for 10 s
	}
	settle(lb1)
	f.run(lb1, "raftvip transfer")
	settle(lb2)
	must(t, lb2.LosePower())
	f.awaitPageFrom(lb1)
	f.bootAgain(lb2)
	settle(lb1)

	b := startBrowser(t, f.lab)
	b.open(&Node{Name: lb1.Name, Host: lb1.Host})
	b.shows("h1", "healthy", "lb1 serves 192.0.2.10")
	b.shows("#history", "raftvip transfer", "lb2")
	b.look("pair", "light", 1100)
}
