//go:build nightly

package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This test takes the README's picture: its pair, after one planned move and one power loss.
// It also reads the page during that loss, and in an outage.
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
	b := startBrowser(t, f.lab)
	b.open(&Node{Name: lb1.Name, Host: lb1.Host})
	must(t, lb2.LosePower())
	f.awaitPageFrom(lb1)
	b.shows("h1", "degraded", "lb1 serves 192.0.2.10; lb2 has not responded for")
	b.shows("#fix", "start lb2; until then, there is no further failover")
	b.await(speaksNoRaft)
	b.look("power-loss", "light", 1100)
	f.bootAgain(lb2)
	settle(lb1)

	b.shows("h1", "healthy", "lb1 serves 192.0.2.10")
	b.shows("#history", "raftvip transfer", "lb2")
	b.look("pair", "light", 1100)

	// An undrain is forgotten, and then the owner dies.
	f.run(lb1, "raftvip drain lb1")
	f.awaitPageFrom(lb2)
	time.Sleep(15 * time.Second)
	lost := time.Now()
	must(t, lb2.LosePower())
	b.shows("h1", "outage", "no node serves 192.0.2.10")
	b.shows("#fix", "if lb2 is off, run: raftvip undrain lb1")
	b.await(speaksNoRaft)
	const unserved = `spansOf(latest.status.groups[0], latest.history, Date.parse(latest.now)).gaps.at(-1).begin`
	if before := lost.Sub(time.UnixMilli(int64(b.eval(unserved).(float64)))); before > 5*time.Second {
		t.Errorf("the timeline doubts the %v before the power loss", before)
	}
	b.look("forgotten-undrain", "light", 1100)
	f.run(lb1, "raftvip undrain lb1")
	f.awaitPageFrom(lb1)
}

const speaksNoRaft = `!/leader|leads|voter|third vote|stand-in|stands in|quorum/i.test(document.body.innerText)`
