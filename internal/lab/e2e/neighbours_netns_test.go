package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The client plays the director: it sends to the standby's MAC address.
func TestStandbyIsARealServerThroughRedirect(t *testing.T) {
	c := plain.start(t, 2, "", "")
	a, b := c.Nodes[0], c.Nodes[1]
	c.connect(a).close()
	exec1(t, b.Host, "nft", "table inet t { chain c { type nat hook prerouting priority 0; tcp sport > 2000 tcp dport 7000 redirect; }; }")
	c.pinClient(b)
	stop := repeatUntil(500*time.Millisecond, func() {
		if conn, err := dialFromHost(c.client, "tcp", netip.AddrPortFrom(vip4, namePort).String()); err == nil {
			conn.Close()
			t.Error("the standby answers although its file names no real server")
		}
	})
	defer stop()
	c.prints(a, "status", b.Name+": its guard keeps dropping")
	stop()

	file := strings.Replace(string(get[[]byte](t)(os.ReadFile(b.Config))), "raft {", fmt.Sprintf("raft {\n direct_routing %v", bothFamilies[1]), 1)
	file += fmt.Sprintf("virtual_server %v %d {\n lb_kind DR\n real_server %v %[2]d {\n }\n}\n", vip4, namePort, b.Host.Addr4(netlab.Front))
	get[string](t)(b.WriteFile("raftvip.conf", file))
	run(t, b, "reload")
	balanced := c.open(b, 4)
	c.transfer(b)
	c.onlyOn(b)
	c.transfer(a)
	c.onlyOn(a)
	balanced.served()
}

func TestDoctorsCureForSourceNATLetsThePairForm(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	for _, n := range c.Nodes {
		exec1(t, n.Host, "nft", fmt.Sprintf("table ip t { chain c { type nat hook postrouting priority 0; oifname eth0 snat to %v; }; }", vip4))
		said := get[Result](t)(n.Run(t.Context(), "doctor")).Stdout
		cure := regexp.MustCompile(`nft 'insert .* accept'`).FindString(said)
		if cure == "" || !strings.Contains(said, "table ip t, chain c, rule 1") {
			t.Fatalf("doctor says:\n%s", said)
		}
		exec1(t, n.Host, "sh", "-ec", cure)
	}
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	transferWhenEligible(t, c.Nodes[1])
}
