//go:build nightly

package e2e

import (
	"regexp"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestFirstHourCaseOfAHealthyPairThatServesNobody(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	wantServed := func(want bool) {
		t.Helper()
		if _, err := f.lab.Client(0).Exec(t.Context(), "curl", "--fail", "--max-time", "3", "--noproxy", "*", "http://192.0.2.10/"); (err == nil) != want {
			t.Fatalf("the client gets %v; served should be %t", err, want)
		}
	}
	const bindAll = "sed -i s/192.0.2.11:80/:80/ /etc/haproxy/haproxy.cfg && systemctl restart haproxy"
	drop := func(match string) string {
		return "nft 'table inet t { chain c { type filter hook input priority 0; " + match + " drop; }; }'"
	}
	f.runAll(`printf 'frontend web\n bind 192.0.2.11:80\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg`)
	f.run(lb1, "systemctl restart haproxy")
	f.says(lb1, firstInit+" --service haproxy", "listens on 192.0.2.11:80, but not on a virtual address")
	f.prints(lb1, "raftvip doctor", "but not on a virtual address")
	wantServed(false)
	f.run(lb1, bindAll)

	f.run(lb2, bindAll+" && "+drop("tcp dport 80"))
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip token create")))
	f.run(lb2, f.hinted(lb2, f.joinLine(lb1), "has never run"))
	f.awaitHealthyPair()
	wantServed(true)
	f.prints(lb1, "raftvip status", "has never answered on lb2")
	f.says(lb1, "raftvip drill", "has never answered on lb2")
	f.run(lb1, "raftvip transfer lb2")
	f.prints(lb1, "raftvip status", "has never answered on the owner lb2")
	wantServed(false)

	f.run(lb2, "nft delete table inet t && "+drop("udp dport 7355 numgen random mod 10 < 3"))
	f.run(lb1, "raftvip transfer lb1")
	wantServed(true)
	f.prints(lb2, "raftvip status", "of the heartbeats")
}

func TestFirstHourCaseOfANodeThatJoinsAgain(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.run(lb1, firstInit)
	f.run(lb2, f.joinLine(lb1))
	f.awaitHealthyPair()
	f.run(lb2, "raftvip leave")
	f.run(lb2, f.hinted(lb2, "raftvip status", "has left")+" --yes && "+f.joinLine(lb1))
	f.awaitHealthyPair()

	f.run(lb2, "raftvip transfer lb2")
	f.prints(lb1, "raftvip tiebreak show", "lb2 holds the third vote")
	f.awaitHealthyPair()
	must(t, lb2.LosePower())
	f.waitOwner(documentedVIP, lb1)
	f.prints(lb1, "raftvip recover --i-know lb1", "recovered after")
	f.bootAgain(lb2)
	f.prints(lb2, "raftvip status", "run raftvip reset on it")
	f.run(lb2, "raftvip reset --yes")
	f.run(lb2, regexp.MustCompile(`echo .*`).FindString(f.run(lb1, "raftvip token create --replace lb2")))
	f.awaitHealthyPair()
}

// TestFirstHourCaseOfTheLastOfThree: a hybrid pair and a third machine with "vrrp only" survive any two losses.
func TestFirstHourCaseOfTheLastOfThree(t *testing.T) {
	for survivor, name := range []string{"owner", "standby", "third"} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, setup{nodes: 3, unjudged: true})
			all := c.Nodes
			c.Nodes = all[:2:2]
			configureAll(t, c, hybridV(150))
			configure(t, all[2], 0, onlyV(100))
			p := &testPair{Cluster: c, t: t, a: all[0], b: all[1]}
			p.form("lan")
			startOnly(t, all[2])
			waitRouter(t, all[2], "V", "to follow the pair", func(v api.VirtualRouter) bool { return v.State == "backup" && v.Master != nil })
			for i, n := range all {
				if i != survivor {
					exec1(t, n.Host, "nft", `table netdev off { chain out { type filter hook egress device "eth0" priority 0; policy drop; }; }`)
					must(t, n.Kill())
				}
			}
			time.Sleep(2 * time.Second) // the lease from before the loss proves nothing
			get[*netlab.Host](t)(c.Lab.WaitOwner(bounded(t, 30*time.Second), vip4, all[survivor].Host))
		})
	}
}
