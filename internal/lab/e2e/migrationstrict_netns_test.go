//go:build nightly

package e2e

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestMigrationCaseOfStrictWithAPassword follows the error of migrate on the backup, while the master keeps vrrp_strict.
func TestMigrationCaseOfStrictWithAPassword(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	write := func(m, peer *netlab.Machine, priority int, more ...string) {
		more = append(more, "accept", "unicast_peer {", peer.Host.Addr4(netlab.Front).String(), "}")
		in := Instance{Name: "VI_1", VRID: 51, Priority: priority, AdvertInt: "1", Version: 2, VIPs: []netip.Addr{documentedVIP}, More: more}
		must(t, m.WriteFile(keepalivedFile, "global_defs {\nvrrp_strict\n}\n"+in.Conf(), 0o644))
	}
	password := []string{"authentication {", "auth_type PASS", "auth_pass example", "}"}
	follow := func(m, peer *netlab.Machine, priority int) {
		advice := advised(t, f.says(m, "{ raftvip migrate || true; }", "vrrp_strict forbids it"), `vrrp_strict forbids it; write (strict_mode off)(.*)`)
		if strings.Contains(advice[1], "remove its authentication block") {
			write(m, peer, priority, advice[0])
		} else {
			write(m, peer, priority, append(password, advice[0])...)
		}
	}
	write(lb1, lb2, 150, password...)
	write(lb2, lb1, 100, password...)
	f.startKeepalived(documentedVIP)

	judge := get[*netlab.Prober](t)(f.lab.StartProber(netlab.ProberOptions{VIPs: []netip.Addr{documentedVIP}}))
	defer judge.Stop()
	follow(lb2, lb1, 100)
	f.says(lb2, "raftvip migrate", "next machine")
	f.run(lb2, "raftvip migrate --undo")
	time.Sleep(4 * time.Second) // a backup that hears no master takes over by then
	judge.Stop()
	netlab.MustHoldP1(t, judge)

	follow(lb1, lb2, 150)
	f.migrateBoth("")
}
