//go:build nightly

package e2e

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestMigrationCaseDrainsWithoutARestart(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for name, lines := range map[string][]string{"plain": nil, "use_vmac": {"use_vmac"}} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			f.startNamingHAProxy()
			for i, m := range f.machines {
				in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", VIPs: []netip.Addr{documentedVIP}, More: lines}
				must(t, m.WriteFile(keepalivedFile, in.Conf(), 0o644))
			}
			f.runAll("systemctl enable --now keepalived")
			f.awaitPageFrom(lb1)
			f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate")))
			f.run(lb1, "raftvip service track haproxy")
			f.prints(lb1, "raftvip status", "healthy: lb1 serves")
			f.awaitPageFrom(lb1)

			client := keepAliveClient{host: f.lab.Client(0)}
			get[string](t)(client.get())
			defer client.conn.Close()
			f.run(lb1, "raftvip transfer lb2")
			f.awaitPageFrom(lb2)
			if server, err := client.get(); server != lb1.Name {
				t.Errorf("the open connection got %q: %v", server, err)
			}
		})
	}
}
