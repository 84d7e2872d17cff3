package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestVRRPInstancesDoNotDisturbOtherGroups: an instance with a group of its own goes on, whatever becomes of a
// hybrid one and of one with VRRP alone beside it.
func TestVRRPInstancesDoNotDisturbOtherGroups(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 3, rivals: 1, vips: groupVIPs[:2]})
	k := rivals(t, c)[0]
	v := Instance{Name: "V", VRID: 51, Priority: 150, VIPs: groupVIPs[:1], VRRP: "hybrid"}
	w := Instance{Name: "W", VRID: 61, Priority: 150, VIPs: groupVIPs[2:3], VRRP: "only"}
	for k, n := range c.Nodes {
		v, w := v, w
		v.Priority, w.Priority = v.Priority-k, w.Priority-(k+1)%3
		a := fmt.Sprintf("vrrp_instance a {\n interface eth0\n virtual_router_id 71\n priority %d\n virtual_ipaddress {\n %v/24\n }\n}\n", 100+(k+1)%3, groupVIPs[1])
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", "raft {\n ownership separate\n heartbeat_timeout 2s\n}\n"+Confs(v, w)+a))
	}
	must(t, c.Begin(bounded(t, 60*time.Second)))
	n0, n1, n2 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	usual := map[string]string{"V": n0.Name, "a": n1.Name}
	ownersNow(t, c, usual)
	waitRouter(t, n0, "V", "master", inState("master"))
	only := func(n *Node) {
		t.Helper()
		waitRouter(t, n, "W", "master", inState("master"))
		answers(t, c, groupVIPs[2], n)
	}
	answers(t, c, groupVIPs[0], n0)
	answers(t, c, groupVIPs[1], n1)
	only(n2)

	rival := v
	rival.Priority = 200
	k.start(t, rival)
	k.owns(t, groupVIPs[0])
	waitRouter(t, n0, "V", "to respect the better master", func(r api.VirtualRouter) bool { return r.State == "backup" && r.Entitled && !r.Up })
	answers(t, c, groupVIPs[1], n1)
	only(n2)
	run(t, n0, "transfer", "-g", "V", n1.Name)
	ownersNow(t, c, map[string]string{"V": n1.Name, "a": n1.Name})
	k.stop(t)
	answers(t, c, groupVIPs[0], n1)
	run(t, n0, "transfer", "-g", "V", n0.Name)
	ownersNow(t, c, usual)
	answers(t, c, groupVIPs[0], n0)

	must(t, n0.Kill())
	answers(t, c, groupVIPs[0], n1, n2)
	answers(t, c, groupVIPs[1], n1)
	only(n2)
	must(t, n0.Start())
	ownersNow(t, c, usual)
	must(t, n2.Kill())
	only(n0)
	answers(t, c, groupVIPs[0], n0)
	answers(t, c, groupVIPs[1], n1)
	must(t, n2.Start())
	ownersNow(t, c, usual)
	only(n2)
}
