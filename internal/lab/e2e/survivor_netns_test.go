//go:build nightly

package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A call to the dead peer lasts twice the kept timeout, and a lone start waits as long. Only the start may do so.
func TestRestartCaseOfAMigratedSurvivor(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.runAll("sed -i '/^heartbeat_timeout/d' " + ownFile)
	f.startBalancers()
	f.keepalivedPair(documentedVIP, "script_user root", "notify_master /bin/true")
	f.startMasterFirst(documentedVIP)
	f.run(lb1, f.migrateFirst(lb2))
	f.prints(lb1, "raftvip status", "3s (auto: migrate has kept")
	time.Sleep(2 * operatorsPause)
	must(t, lb1.LosePower())
	f.waitOwner(documentedVIP, lb2)
	for range 3 {
		time.Sleep(2 * operatorsPause)
		gap := f.longestGap(func() {
			f.run(lb2, "systemctl restart raftvip")
			f.waitOwner(documentedVIP, lb2)
		})
		if t.Logf("the restart has cost %v", gap); gap > 9*time.Second {
			t.Errorf("the restart has cost %v, want only the waits of a lone start", gap)
		}
	}
}
