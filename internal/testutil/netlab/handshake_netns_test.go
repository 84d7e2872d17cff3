package netlab

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"
)

// Two nodes that accept connections violate P1, although neither answers ARP or a solicitation.
func TestProberSeesWhoAccepts(t *testing.T) {
	l := ForTest(t, Options{Nodes: 2})
	vips := []netip.Addr{l.VIP4(100), l.VIP6(100)}
	for _, h := range l.Nodes() {
		_, err := h.Exec(t.Context(), "sh", "-ec", fmt.Sprintf("echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; ip addr add %v dev lo; ip addr add %v dev lo", vips[0], vips[1]))
		if err != nil {
			t.Fatal(err)
		}
		var ln net.Listener
		if err := h.Do(func() (err error) { ln, err = net.Listen("tcp", ":80"); return err }); err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
	}
	p, err := l.StartProber(ProberOptions{VIPs: vips, Port: 80})
	if err != nil {
		t.Fatal(err)
	}
	MustWait(t, 20*time.Second, "a violation in each family", func() error {
		violated := map[netip.Addr]bool{}
		for _, v := range p.Check().Violations {
			violated[v.VIP] = true
		}
		if len(violated) < len(vips) {
			return fmt.Errorf("only %v", violated)
		}
		return nil
	})
}
