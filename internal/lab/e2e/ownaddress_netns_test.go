package e2e

import (
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestOwnerThatLosesItsOwnAddressGivesUp(t *testing.T) {
	binary(t)
	t.Parallel()
	for name, cable := range map[string]bool{"one link": false, "heartbeats on a cable": true} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, pairSetup{gateway: true, cable: cable, instance: "advert_int 0.1"})
			p.form("lan")
			own := p.a.Host.Addr4(netlab.Front).String() + "/24"
			exec1(t, p.a.Host, "ip", "-4", "address", "flush", "dev", "eth0")
			p.serves(p.b)
			p.warns(p.a, "eth0 has lost the node's own address")
			p.undisturbed(p.b, func() {})
			exec1(t, p.a.Host, "ip", "address", "add", own, "dev", "eth0")
			p.routeVia(p.a, p.Lab.Client(0))
			p.settled("lan", p.a)
		})
	}
}
