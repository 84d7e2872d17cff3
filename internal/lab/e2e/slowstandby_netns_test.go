//go:build nightly

package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFirstHourCaseOfADrainBesideASlowDisk delays each fsync of the standby. Storing the drain takes two of them,
// and clients must not wait for that.
func TestFirstHourCaseOfADrainBesideASlowDisk(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const fsync = 200 * time.Millisecond
	f := newFleet(t, 2)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.install()
	lb1, lb2 := f.machines[0], f.machines[1]
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --now --vip "+documentedVIP.String()+"/24"))+" --now")
	f.run(lb2, "systemd-run strace -f -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit="+fsync.String()+
		" -p $(systemctl show --value --property MainPID raftvip)")
	for range 3 {
		for _, command := range []string{"transfer " + lb2.Name, "drain " + lb1.Name} {
			f.eventually("the address to return", func() error {
				_, err := lb1.Must(f.ctx, "raftvip undrain "+lb1.Name+"; raftvip transfer "+lb1.Name+"; raftvip status | grep '"+lb1.Name+" serves'")
				return err
			})
			time.Sleep(15 * fsync) // until the standby has stored all that
			f.costsAtMost(fsync+fsync/2, command, documentedVIP, func() { f.run(lb1, "raftvip "+command) })
		}
	}
}
