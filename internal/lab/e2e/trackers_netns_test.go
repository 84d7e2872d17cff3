package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestProcessFileAndInterfaceTrackersMoveTheGroup: a process, a number in a file and an interface that flaps, two of them tracked
// for a sync group.
func TestProcessFileAndInterfaceTrackersMoveTheGroup(t *testing.T) {
	c := newCluster(t, setup{nodes: 2, unjudged: true})
	a, b := c.Nodes[0], c.Nodes[1]
	sleep := get[string](t)(exec.LookPath("sleep"))
	write := func(n *Node, priority, delay int) {
		in := onlyV(priority, "track_interface {\n extra\n }")
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(`vrrp_track_process service {
	process %[1]s/service 100000
	terminate_delay 0.1
}
track_file worth {
	file %[1]s/worth
}
interface_up_down_delays {
	extra %[2]d
}
vrrp_sync_group G {
	group { V }
	track_process { service }
	track_file { worth }
}
`, n.Dir, delay)+in.Conf()))
	}
	service := map[*Node]*netlab.Proc{}
	serve := func(n *Node) {
		t.Helper()
		service[n] = get[*netlab.Proc](t)(n.Host.Start(netlab.Cmd{Args: []string{n.Dir + "/service", "100000"}}))
	}
	for i, n := range c.Nodes {
		write(n, 150-10*i, 255)
		exec1(t, n.Host, "cp", sleep, n.Dir+"/service")
		exec1(t, n.Host, "ip", "link", "add", "extra", "type", "veth", "peer", "name", "extra1")
		exec1(t, n.Host, "ip", "link", "set", "extra", "up")
		exec1(t, n.Host, "ip", "link", "set", "extra1", "up")
		serve(n)
	}
	startOnly(t, a, b)
	masterOnly(t, c, a)
	fault := func(n *Node, why string) {
		t.Helper()
		waitRouter(t, n, "V", "in fault", func(v api.VirtualRouter) bool { return v.State == "fault" && strings.Contains(v.Why, why) })
	}

	must(t, service[a].Kill())
	fault(a, "process service is not running")
	masterOnly(t, c, b)
	serve(a)
	masterOnly(t, c, a)

	get[string](t)(a.WriteFile("worth", "-20\n"))
	waitRouter(t, a, "V", "of lower priority", func(v api.VirtualRouter) bool { return v.Priority == 130 })
	masterOnly(t, c, b)
	exec1(t, a.Host, "rm", a.Dir+"/worth")
	masterOnly(t, c, a)

	// The change of the file is heard after that of the link: by then the link would have
	// counted.
	exec1(t, a.Host, "ip", "link", "set", "extra1", "down")
	get[string](t)(a.WriteFile("worth", "5"))
	waitRouter(t, a, "V", "master with a link that is down", func(v api.VirtualRouter) bool { return v.Priority == 155 && v.State == "master" })
	write(a, 150, 0)
	run(t, a, "reload")
	fault(a, "interface extra is down")
	masterOnly(t, c, b)
}
