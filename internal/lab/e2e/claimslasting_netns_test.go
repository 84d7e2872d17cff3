//go:build nightly

package e2e

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A machine announces both addresses once, as a keepalived does, and then only answers.
func TestMigrationCaseConflictLastsWhileAMachineAnswers(t *testing.T) {
	vips := map[netip.Addr]string{vip4: vip4.String() + "/24", vip6: vip6.String() + "/64"}
	c := newCluster(t, setup{nodes: 3, rivals: 1, vips: []netip.Addr{vip4, vip6}, unjudged: true})
	must(t, c.Found(bounded(t, time.Minute), "--vip", vips[vip4]+"@eth0", "--vip", vips[vip6]+"@eth0"))
	first, stranger := owner(t, c, nil), c.Lab.Nodes()[3]
	must(t, c.WaitHeldBy(bounded(t, 5*time.Second), first, vip6))
	conflicts := func() (addrs []netip.Addr) {
		for _, p := range status(t, c.Others(first)[0]).Problems {
			if p.Code == "address-conflict" {
				addrs = append(addrs, p.Address)
			}
		}
		slices.SortFunc(addrs, netip.Addr.Compare)
		return addrs
	}
	exec1(t, stranger, "ip", "address", "add", vips[vip4], "dev", "eth0")
	exec1(t, stranger, "ip", "address", "add", vips[vip6], "dev", "eth0", "nodad")
	claim(t, stranger, vip4)
	claim(t, stranger, vip6)
	time.Sleep(15 * time.Second)

	capture := get[*netlab.Capture](t)(c.Lab.Client(0).StartCapture(netlab.Front))
	time.Sleep(25 * time.Second)
	if got := conflicts(); len(got) != 2 {
		t.Errorf("after 40 s, status has conflicts of %v, want both addresses", got)
	}
	for addr := range vips {
		if n := capture.Count(addr, first.Host.Name()) + capture.Count(addr, stranger.Name()); n > 0 {
			t.Errorf("the probes have caused %d announcements of %v to a client, want none", n, addr)
		}
	}

	run(t, first, "transfer")
	exec1(t, stranger, "ip", "address", "del", vips[vip4], "dev", "eth0")
	time.Sleep(40 * time.Second)
	if got := conflicts(); !slices.Equal(got, []netip.Addr{vip6}) {
		t.Errorf("40 s after a move, status has conflicts of %v, want only %v", got, vip6)
	}
	if st := status(t, first); st.Health.State != api.Outage {
		t.Errorf("the previous owner says %q, want an outage", st.Health.State)
	}
}
