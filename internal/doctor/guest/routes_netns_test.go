package guest

import (
	"fmt"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestOnlyTheAgentsLocalRoutesAreListed(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	_, err := h.Exec(t.Context(), "sh", "-ec", `ip route add local 192.0.2.8/30 dev eth0 proto 66; ip route add local 2001:db8::8 dev eth0 proto 66
		ip route add local 192.0.2.20 dev eth0; ip route add 192.0.2.30 dev eth0 proto 66`)
	testutil.Must(t, err)
	testutil.Must(t, h.Do(func() error {
		routes, err := GoogleRoutes()
		if got := fmt.Sprint(routes); got != "[192.0.2.8/30 2001:db8::8/128]" {
			t.Error(got)
		}
		return err
	}))
}
