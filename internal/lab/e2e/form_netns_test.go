package e2e

import (
	"errors"
	"net"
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
	insistOnTransfer(t, c.Others(o)[0])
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
