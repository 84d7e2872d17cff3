package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const drains = "drain_connections 10m"

// Without draining, a planned move resets both ends, whatever the guard.
func TestConnectionsAreReset(t *testing.T) {
	c := chosenSetting(t).start(t, 2, "guard nft", "")
	a, b := c.Nodes[0], c.Nodes[1]
	old := c.connect(a)
	own := clients{t, a.Name, []net.Conn{get[net.Conn](t)(dialName(t, c.client, a.Host.Addr4(netlab.Front)))}}
	c.transfer(b)
	old.woken()
	c.freed(a, 4)
	own.served()
	c.prints(b, "history", "connections: 0 finished, 0 reset, 4 tickled")
	c.prints(a, "status --verbose", "connections on "+b.Name+": 0 draining, 0 finished, 0 reset, 4 tickled")

	old = c.connect(b)
	c.transfer(a, "--drain-connections", "1m")
	old.woken()
	c.prints(b, "history", "4 tickled (draining needs an eBPF guard, and the guard is nft)")

	old = c.connect(a)
	run(t, a, "leave")
	old.woken()
	c.freed(a, 8)
}

func TestConnectionsDrain(t *testing.T) {
	c := chosenSetting(t).start(t, 3, "", drains)
	a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	onA := c.connect(a)
	stopA := onA.busy()
	c.transfer(b)
	exec1(t, c.backends[b], "sysctl", "-w", "net.ipv4.tcp_syncookies=2")
	onB := c.connect(b)
	stopB := onB.busy()
	c.prints(third, "status", "connections on "+a.Name+": 4 draining for at most")
	c.prints(third, "history", "draining began with 4 open")
	if st := status(t, a); st.Groups[0].Addresses[0].State != "draining" || len(st.Groups[0].Troubles) > 0 {
		t.Errorf("the previous owner shows %+v", st.Groups[0])
	}
	if text := get[[]byte](t)(api.NewClient(a.Socket).Text(t.Context(), "/metrics")); !strings.Contains(string(text), "\nraftvip_connections_draining 4\n") {
		t.Errorf("metrics:\n%s", text)
	}

	t.Log("back, and on to a third node")
	c.transfer(a)
	c.prints(third, "history", "0 reset, 4 kept when the addresses returned")
	c.transfer(third)
	onThird := c.connect(third)
	stopA()
	stopB()

	t.Log("a client with a stale cache, and nodes with empty ones")
	for _, n := range c.Nodes {
		c.pinClient(n)
		exec1(t, n.Host, "ip", "neigh", "flush", "dev", "eth0")
		onA.served()
		onB.served()
		onThird.served()
		c.connect(third).close()
	}

	t.Log("drain --wait")
	onB.close()
	c.prints(b, "status --verbose", "connections on "+b.Name+": 0 draining, 4 finished, 0 reset")
	waiter := get[*netlab.Proc](t)(b.Host.Start(netlab.Cmd{Name: "drain", Args: b.args("drain", a.Name, "--wait"), Env: noEnv}))
	c.says(waiter, "4 draining")
	onA.served()
	onA.close()
	get[int](t)(waiter.Wait(connectionWait))
	if !strings.Contains(waiter.Output(), "no connections are left: 4 finished, 0 reset") {
		t.Errorf("drain --wait: %s", waiter.Output())
	}
	c.onlyOn(third)

	t.Log("the time is over")
	if out := run(t, a, "drain", third.Name, "--wait", "--drain-connections", "1"); !strings.Contains(out, " 4 reset") {
		t.Errorf("drain --wait: %s", out)
	}
	c.pinClient(b)
	onThird.woken()
	c.freed(third, 4)
	c.onlyOn(b)
}

// A pair with two groups and virtual MAC addresses drains on a weighted check, on preemption and when it stops.
func TestConnectionsDrainOnAutomaticMoves(t *testing.T) {
	c := chosenSetting(t).start(t, 2, "ownership separate", drains+"\n use_vmac")
	a, b := c.Nodes[0], c.Nodes[1]
	onA := c.connect(a)
	get[string](t)(a.WriteFile("load", "1"))
	onB := c.connect(b)
	onA.served()
	get[string](t)(a.WriteFile("load", "0"))
	c.connect(a).close()
	onA.served()
	onB.served()

	must(t, a.Daemon().Term())
	c.says(a.Daemon(), "stopping when the connections have drained")
	c.connect(b)
	onA.served()
	onA.close()
	get[int](t)(a.Daemon().Wait(connectionWait))
	onB.served()
	c.onlyOn(b)
}

// A segment that neither node knows is relayed once in each direction at most, and is then reset.
func TestConnectionsUnknownSegmentIsResetWithoutALoop(t *testing.T) {
	c := chosenSetting(t).start(t, 2, "", drains)
	a, b := c.Nodes[0], c.Nodes[1]
	kept, lost := c.connect(a), c.connect(a)
	exec1(t, c.client, "nft", "add table inet t; add chain inet t c { type filter hook input priority 0; }; add rule inet t c tcp flags & rst == rst counter drop")
	for _, conn := range lost.conns {
		from := netip.MustParseAddrPort(conn.LocalAddr().String())
		if c.setting == masqueraded { // the router keeps the port
			from = netip.AddrPortFrom(map[bool]netip.Addr{true: c.Lab.Client(0).Addr4(netlab.Front), false: c.Lab.Client(0).Addr6(netlab.Front)}[from.Addr().Is4()], from.Port())
		}
		exec1(t, c.backends[a], "ss", "-Kt", "dst", from.String())
	}
	c.freed(a, 4)
	c.transfer(b)
	c.connect(b)
	// With this TTL, a third relay would drop the segment.
	ttl := map[setting]string{plain: "3", redirected: "3", published: "4", masqueraded: "4"}[c.setting]
	exec1(t, c.client, "nft", "flush ruleset; add table inet t; add chain inet t c { type filter hook output priority 0; };"+
		"add rule inet t c meta l4proto tcp ip ttl set "+ttl+"; add rule inet t c meta l4proto tcp ip6 hoplimit set "+ttl)
	for i, conn := range lost.conns {
		c.pinClient(c.Nodes[i/2])
		if _, err := askName(conn); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("through %s: %v, want a reset", c.Nodes[i/2].Name, err)
		}
	}
	kept.served()
}

func TestConnectionsDrainUnderFaults(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		t.Run("previous owner "+signal.String(), func(t *testing.T) {
			c := chosenSetting(t).start(t, 3, "", drains)
			a, b := c.Nodes[0], c.Nodes[1]
			waiting, stale := c.connect(a), c.connect(a)
			c.transfer(b, "--drain-connections", "5s")
			c.prints(a, "status", "8 draining")
			must(t, a.Daemon().Signal(signal))
			onB := c.connect(b)
			// This client will reach the previous owner directly, and hears nothing from the new one.
			port := stale.conns[0].LocalAddr().(*net.TCPAddr).Port
			exec1(t, b.Host, "nft", fmt.Sprintf("add table ip t; add chain ip t c { type filter hook postrouting priority 0; }; add rule ip t c tcp dport %d drop", port))
			waiting.woken()
			onB.served()
			c.pinClient(a)
			conn := stale.conns[0]
			conn.SetWriteDeadline(time.Time{})
			get[int](t)(conn.Write([]byte{'?'}))
			conn.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
			if n, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the previous owner answers after its deadline: %d bytes, %v", n, err)
			}
		})
		t.Run("new owner "+signal.String(), func(t *testing.T) {
			c := chosenSetting(t).start(t, 3, "", drains)
			a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			old := c.connect(a)
			run(t, a, "drain")
			c.connect(b)
			must(t, b.Daemon().Signal(signal))
			fresh := c.connect(third)
			old.woken()
			c.freed(a, 4)
			fresh.served()
		})
	}
}

// Port security drops relayed frames. doctor says so, and the move resets the connections.
func TestConnectionsAreResetIfRelayingFails(t *testing.T) {
	c := chosenSetting(t).start(t, 2, "", drains)
	a, b := c.Nodes[0], c.Nodes[1]
	must(t, c.Lab.SecurePort(t.Context(), b.Host, vip4))
	reason := "frames that " + b.Name + " relays do not arrive on eth0"
	c.prints(b, "doctor", reason)
	old := c.connect(a).conns
	c.transfer(b)
	clients{t, a.Name, []net.Conn{old[0], old[2]}}.woken()
	v6 := clients{t, a.Name, []net.Conn{old[1], old[3]}}
	v6.served()
	v6.close()
	c.prints(b, "history", "2 finished, 2 reset ("+reason)
}

// Connections to a container's published port have no socket with the virtual address.
func TestConnectionsDrainBehindNAT(t *testing.T) {
	c := plain.start(t, 2, "", drains)
	a, b := c.Nodes[0], c.Nodes[1]
	for _, n := range c.Nodes {
		exec1(t, n.Host, "nft", fmt.Sprintf("add table inet t; add chain inet t c { type nat hook prerouting priority -100; };"+
			"add rule inet t c fib daddr type != local accept; add rule inet t c tcp sport < 2000 accept;"+ // the prober reuses its ports
			"add rule inet t c ip daddr %v meta l4proto tcp dnat ip to %v; add rule inet t c ip6 daddr %v meta l4proto tcp dnat ip6 to %v",
			vip4, n.Host.Addr4(netlab.Front), bothFamilies[1], n.Host.Addr6(netlab.Front)))
	}
	old := c.connect(a)
	c.transfer(b)
	fresh := c.connect(b)
	c.prints(a, "status", ": 4 draining")
	old.served()
	old.close()
	c.onlyOn(b)
	fresh.served()
}

func TestConnectionsAreTickled(t *testing.T) {
	c := chosenSetting(t).start(t, 3, "", "tickle_connections")
	a, b := c.Nodes[0], c.Nodes[1]
	old := c.connect(a)
	c.prints(b, "status --verbose", "; 4 known for a failover")
	if c.setting == redirected {
		// The list has the wrong port until the next walk of conntrack, and the count does not show that walk.
		time.Sleep(connectionWait)
	}
	must(t, errors.Join(c.Lab.LinkDown(a.Host), a.Kill()))
	old.woken()
	c.prints(b, "history", "connections of "+a.Name+": 4 tickled")
}
