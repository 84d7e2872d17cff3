package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestJoinAdvertisesOnTheMembersLAN: the operator names the founder by its address on the management LAN.
func TestJoinAdvertisesOnTheMembersLAN(t *testing.T) {
	c := newCluster(t, setup{nodes: 4, peerNetwork: true, unjudged: true})
	founder := c.Nodes[0]
	ticket := get[Ticket](t)(TicketFrom(run(t, founder, "init", "--name", founder.Name, "--vip", vip4.String()+"/24", "--token-uses", "3")))
	must(t, founder.Start())
	must(t, founder.WaitServing(bounded(t, time.Minute)))
	join := func(n *Node, want netlab.Network, args ...string) (talk string) {
		args = append([]string{"join", founder.Host.Addr4(netlab.Peer).String(), "--token", ticket.Token, "--name", n.Name}, args...)
		r := get[Result](t)(n.Must(t.Context(), args...))
		if at := " at " + n.Host.Addr4(want).String() + ":"; !strings.Contains(r.Stdout, at) {
			t.Errorf("%s was not admitted%s\n%s", n.Name, at, r)
		}
		return r.Stderr
	}
	const warning = "advertise addresses on different LANs"
	if talk := join(c.Nodes[1], netlab.Front); strings.Contains(talk, warning) {
		t.Errorf("join warns on one LAN:\n%s", talk)
	}

	closed := c.Nodes[2]
	exec1(t, closed.Host, "nft", "add table inet filter; add chain inet filter input { type filter hook input priority 0; }; "+
		"add rule inet filter input iifname eth0 tcp dport 7355 reject with tcp reset")
	if talk := join(closed, netlab.Peer); !strings.Contains(talk, warning) || !strings.Contains(talk, "advertise "+closed.Host.Addr4(netlab.Front).String()) {
		t.Errorf("join does not name the LAN to use:\n%s", talk)
	}
	run(t, founder, "node", "remove", closed.Name, "--force")

	explicit := c.Nodes[3]
	if talk := join(explicit, netlab.Peer, "--advertise", explicit.Host.Addr4(netlab.Peer).String()); !strings.Contains(talk, warning) {
		t.Errorf("join does not warn of --advertise:\n%s", talk)
	}
}
