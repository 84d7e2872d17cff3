package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// With 200 interfaces, the next poll is almost a minute away.
func TestVRRPOnlyWithoutAClusterHearsOfANewInterface(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		// The unusable source keeps the router from opening real sockets, which would stop virtual time.
		m := w.Add("vrrp_instance P {\nvrrp only\ninterface late0\nvirtual_router_id 2\nunicast_src_ip 198.51.100.10\nvirtual_ipaddress {\n198.51.100.10/24\n}\n}\n")
		m.Start()
		missesLink := func(want bool) func() error {
			return func() error {
				if status := fmt.Sprintf("%+v", m.Status()); strings.Contains(status, vip.ErrNoLink.Error()+": late0") != want {
					return fmt.Errorf("want the interface missing: %v, in %s", want, status)
				}
				return nil
			}
		}
		time.Sleep(time.Second)
		for i := range 200 {
			m.Host().AddLink(fmt.Sprint("veth", i))
		}
		time.Sleep(11 * time.Second)
		w.Await(time.Second, missesLink(true))
		m.Host().AddLink("late0")
		w.Await(15*time.Second, missesLink(false))
	})
}
