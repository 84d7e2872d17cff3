package e2e

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestAddressLooksAsUnderKeepalived: other programs find the address as it is written. One that
// connects to it on the owner has the node's own address as its source, and so gets a reset after
// a move.
func TestAddressLooksAsUnderKeepalived(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	vip6 := c.Lab.VIP6(100)
	for _, n := range c.Nodes {
		n.Env = []string{"WATCHDOG_USEC=3600000000"} // as under the systemd unit
	}
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0", "--vip", vip6.String()+"/64@eth0"))
	o := owner(t, c, nil)
	must(t, c.WaitHeldBy(bounded(t, time.Minute), o, vip6))
	flags := "secondary eth0" // and so permanent
	if status(t, o).Guard.Kind != "bpf-tcx" {
		flags = "secondary dynamic eth0"
	}
	shown := exec1(t, o.Host, "ip", "address", "show", "dev", "eth0")
	if !strings.Contains(shown, vip4.String()+"/24 scope global "+flags) || !strings.Contains(shown, vip6.String()+"/64 ") {
		t.Errorf("the owner has\n%s", shown)
	}

	serveOn(t, o, vip4.String())
	var conn net.Conn
	must(t, o.Host.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", vip4.String()+":80", time.Minute)
		return err
	}))
	defer conn.Close()
	if from := conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap(); from != o.Host.Addr4(netlab.Front) {
		t.Fatalf("a local program connects from %s", from)
	}
	transferWhenEligible(t, c.Others(o)[0])
	must(t, c.WaitHeldBy(bounded(t, time.Minute), c.Others(o)[0], vip4))
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err := conn.Write([]byte("x")) // the move itself may have reset the connection already
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after the move the local program gets %v, want a reset", err)
	}
}

// dnsmasq advertises the prefixes that it finds on the interface, and passes on that an address is deprecated.
func TestDnsmasqAdvertisesThePrefixOfARoutersAddress(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 1})
	n, client := c.Nodes[0], c.Lab.Client(0)
	// As under the systemd unit, the address is permanent. dnsmasq would pass on a lifetime too.
	netlab.NeedsGuard(t, "bpf-tcx")
	n.Env, n.Wrapper = []string{"WATCHDOG_USEC=3600000000"}, []string{"unshare", "-m", "sh", "-ec", `mount -t bpf bpf /sys/fs/bpf; exec "$@"`, "sh"}
	const router, prefix = "2001:db8:7::1", "2001:db8:7::/64"
	beside := c.Lab.VIP6(100).String()
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0", "--vip", router+"/64@eth0", "--vip", beside+"/64@eth0"))
	// shows waits until a machine has a usable address in a prefix, which is deprecated or not.
	shows := func(h *netlab.Host, in, flag string) {
		t.Helper()
		netlab.MustWait(t, time.Minute, fmt.Sprintf("an address in %s on %s that is %s", in, h, flag), func() error {
			if exec1(t, h, "ip", "-6", "address", "show", "to", in, flag, "-tentative") == "" {
				time.Sleep(100 * time.Millisecond)
				return errors.New(exec1(t, h, "ip", "-6", "address"))
			}
			return nil
		})
	}
	shows(n.Host, beside, "deprecated")
	exec1(t, n.Host, "sysctl", "-w", "net.ipv6.conf.all.forwarding=1") // a router takes no address from advertisements
	exec1(t, client, "sysctl", "-w", "net.ipv6.conf.eth0.accept_ra=2", "net.ipv6.conf.eth0.autoconf=1")
	get[*netlab.Proc](t)(n.Host.Start(netlab.Cmd{Args: []string{"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--leasefile-ro",
		"--interface=eth0", "--enable-ra", "--dhcp-range=::,constructor:eth0,ra-only"}}))
	shows(client, prefix, "-deprecated")
	lastsLong(t, exec1(t, client, "ip", "-6", "address", "show", "to", prefix))
	shows(n.Host, router, "-deprecated")

	// The rule follows the node's own addresses.
	exec1(t, n.Host, "ip", "address", "add", "2001:db8:7::2/64", "dev", "eth0", "nodad")
	shows(n.Host, router, "deprecated")
	exec1(t, n.Host, "ip", "address", "delete", "2001:db8:7::2/64", "dev", "eth0")
	shows(n.Host, router, "-deprecated")
}

// lastsLong checks that the output of "ip address" has an address that is preferred for 1000 s or more.
func lastsLong(t *testing.T, out string) {
	t.Helper()
	if !regexp.MustCompile(`preferred_lft (forever|\d{4,}sec)`).MatchString(out) {
		t.Errorf("the address expires soon: %s", out)
	}
}
