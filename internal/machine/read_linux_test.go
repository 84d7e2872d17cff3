package machine

import (
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestManyInterfacesAreListedRarely(t *testing.T) {
	for n, want := range map[int]int{5: 30, 1000: 2} {
		testutil.Synctest(t, func(t *testing.T) {
			lists := 0
			p := Poller{list: func() (links []netlink.Link, _ error) {
				lists++
				for i := range n {
					links = append(links, &netlink.Veth{LinkAttrs: netlink.LinkAttrs{HardwareAddr: net.HardwareAddr{2, 0, 0, 0, byte(i >> 8), byte(i)}}})
				}
				return links, nil
			}}
			for range 30 {
				if got := len(p.Read().Hardware); got != n {
					t.Fatalf("%d hardware addresses, want %d", got, n)
				}
				time.Sleep(10 * time.Second)
			}
			if lists != want {
				t.Errorf("%d interfaces were listed %d times, want %d", n, lists, want)
			}
		})
	}
}
