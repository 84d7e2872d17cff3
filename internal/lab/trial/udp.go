package trial

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftvip/raftvip/internal/api"
)

// UDP says what the nodes' firewalls do with heartbeat datagrams. The zero value lets them pass,
// and does not check that they are used.
type UDP string

// The values of UDP.
const (
	UDPOpen    UDP = "open"
	UDPBlocked UDP = "blocked"
	// UDPOneWay passes datagrams only towards higher addresses. The first node therefore loses the
	// replies to its heartbeats, and the last node loses the heartbeats themselves.
	UDPOneWay UDP = "one-way"
)

// ParseUDP returns the UDP of that name.
func ParseUDP(name string) (UDP, error) {
	switch u := UDP(name); u {
	case UDPOpen, UDPBlocked, UDPOneWay:
		return u, nil
	}
	return "", fmt.Errorf("must be %s, %s or %s", UDPOpen, UDPBlocked, UDPOneWay)
}

func (u UDP) filtered() bool { return u == UDPBlocked || u == UDPOneWay }

// filterUDP gives a firewall to every machine that is a node or can become one.
func (r *Rig) filterUDP(ctx context.Context) (err error) {
	if !r.Setup.UDP.filtered() {
		return nil
	}
	hosts := r.Lab.Nodes()
	if r.Setup.Spare {
		hosts = append(hosts, r.Spare())
	}
	for _, h := range hosts {
		from := ""
		if r.Setup.UDP == UDPOneWay {
			from = fmt.Sprintf("ip saddr > %v", h.Addr4(r.Peers()))
		}
		_, failed := h.Exec(ctx, "nft", fmt.Sprintf(
			"table inet firewall { chain in { type filter hook input priority 0; %[1]s udp dport 7355 drop; %[1]s udp sport 7355 drop; }; }", from))
		err = errors.Join(err, failed)
	}
	return err
}

// checkPaths returns an error unless the leader's heartbeats take the path that the firewalls leave.
func (u UDP) checkPaths(node string, st api.Status) error {
	if u == "" || node != st.Cluster.Leader {
		return nil
	}
	want := "udp"
	if u.filtered() {
		want = "tcp"
	}
	for _, peer := range st.Nodes {
		if peer.Name != node && peer.HeartbeatPath != want {
			return fmt.Errorf("heartbeats to %s use %q, although UDP is %s", peer.Name, peer.HeartbeatPath, u)
		}
	}
	return nil
}
