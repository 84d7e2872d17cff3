package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A NAT router passes a segment with random numbers half of the time, so one connection proves nothing.
const manyConnections = 24

// Without any keyword, a planned move needs no help from the new owner, and leaves nothing behind.
func TestNATConnectionsAreResetDrainedAndKept(t *testing.T) {
	t.Parallel()
	for _, s := range []setting{published, redirected, masqueraded} {
		t.Run(string(s), func(t *testing.T) {
			c := s.start(t, 2, "", "")
			a, b := c.Nodes[0], c.Nodes[1]
			c.connect(a).close()
			old := c.open(a, manyConnections)
			exec1(t, a.Host, "ip", "neigh", "flush", "dev", "eth0")
			exec1(t, b.Host, "nft", fmt.Sprintf("add table inet mute; add chain inet mute c { type filter hook output priority 0; }; add rule inet mute c tcp sport %d tcp dport > 2000 drop", namePort))
			c.transfer(b)
			old.woken()
			exec1(t, b.Host, "nft", "delete table inet mute")
			c.freed(a, manyConnections)
			c.prints(b, "history", fmt.Sprintf("connections: 0 finished, %d reset", manyConnections))
			c.prints(b, "status --verbose", fmt.Sprintf("connections on %s: 0 draining, 0 finished, %d reset, 0 tickled", a.Name, manyConnections))
			if out := exec1(t, a.Host, "conntrack", "-L", "-p", "tcp", "--state", "ESTABLISHED", "--dst-nat"); strings.Contains(out, "dport=") {
				t.Errorf("conntrack still has\n%s", out)
			}

			t.Log("there and back, with a connection that its client has half closed")
			kept := c.connect(b)
			halfClosed := get[net.Conn](t)(dialName(t, c.client, vip4))
			get[int](t)(halfClosed.Write([]byte{holdOpen}))
			must(t, halfClosed.(*net.TCPConn).CloseWrite())
			stop := kept.busy()
			c.transfer(a, "--drain-connections", "10m")
			c.prints(a, "history", "draining began with 5 open")
			fresh := c.connect(a)
			stopFresh := fresh.busy()
			c.transfer(b, "--drain-connections", "10m")
			c.connect(b).close()
			stop()
			stopFresh()
			kept.served()
			fresh.served()
			fresh.close()
			c.prints(a, "history", "0 reset, 5 kept when the addresses returned")
			if out := run(t, b, "drain", "--wait", "--drain-connections", "0"); !strings.Contains(out, "0 finished, 5 reset") {
				t.Errorf("drain --wait: %s", out)
			}
			kept.woken()

			t.Log("no reset connection is waited for")
			c.connect(a).close()
			run(t, b, "undrain")
			c.transfer(b, "--drain-connections", "10m")
			c.onlyOn(b)
		})
	}
}

func TestNATRouterPassesTickles(t *testing.T) {
	c := masqueraded.start(t, 2, "guard nft", "")
	c.connect(c.Nodes[0]).close()
	old := c.open(c.Nodes[0], manyConnections)
	c.transfer(c.Nodes[1])
	old.woken()
	c.prints(c.Nodes[1], "history", fmt.Sprintf("connections: 0 finished, 0 reset, %d tickled", manyConnections))
}

func TestUnrelatedConntrackEntriesCostLittle(t *testing.T) {
	entries, window := 20_000, time.Second
	if os.Getenv(envWhole) == "1" {
		entries, window = 200_000, 40*time.Second
	}
	c := published.start(t, 2, "", "tickle_connections")
	a, b := c.Nodes[0], c.Nodes[1]
	c.connect(a)
	known := func(n int) func() error {
		return func() error {
			var progress api.DrainProgress
			if err := api.NewClient(b.Socket).Call(t.Context(), api.PathConnections, api.ConnectionsRequest{Node: b.Name}, &progress); err != nil || progress.Known != n {
				return fmt.Errorf("%d are known, %v", progress.Known, err)
			}
			return nil
		}
	}
	netlab.MustWait(t, connectionWait, "the standby's list", known(4))
	daemon := get[procfs.Proc](t)(procfs.NewProc(a.Daemon().Pid()))
	measure := func() (mib, percent float64) {
		before, began := get[procfs.ProcStat](t)(daemon.Stat()).CPUTime(), time.Now()
		for ; time.Since(began) < window; time.Sleep(50 * time.Millisecond) {
			mib = max(mib, float64(get[procfs.ProcStatus](t)(daemon.NewStatus()).RssAnon)/(1<<20))
		}
		return mib, 100 * (get[procfs.ProcStat](t)(daemon.Stat()).CPUTime() - before) / time.Since(began).Seconds()
	}
	idleMiB, idlePercent := measure()
	must(t, a.Host.Do(func() error {
		h, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
		if err != nil {
			return err
		}
		defer h.Close()
		for i := 0; i < entries && err == nil; i++ {
			client, server := netip.AddrFrom4([4]byte{100, byte(i >> 16), byte(i >> 8), byte(i)}).AsSlice(), net.IP{198, 51, 100, 1}
			err = h.ConntrackCreate(netlink.ConntrackTable, unix.AF_INET, &netlink.ConntrackFlow{
				FamilyType: unix.AF_INET, TimeOut: 600, ProtoInfo: &netlink.ProtoInfoTCP{State: 3},
				Forward: netlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: client, SrcPort: 40000, DstIP: server, DstPort: 80},
				Reverse: netlink.IPTuple{Protocol: unix.IPPROTO_TCP, SrcIP: server, SrcPort: 80, DstIP: client, DstPort: 40000},
			})
		}
		return err
	}))
	mib, percent := measure()
	t.Logf("idle: %.1f MiB, %.2f %%; with %d entries: %.1f MiB, %.2f %%", idleMiB, idlePercent, entries, mib, percent)
	if mib > idleMiB+10 || window > time.Second && percent > idlePercent+1 {
		t.Error("the target is at most 10 MiB and 1 % more than idle")
	}
	c.connect(a)
	began := time.Now()
	netlab.MustWait(t, 90*time.Second, "the new connections in the standby's list", known(8))
	t.Logf("new connections were listed after %v", time.Since(began))
}
