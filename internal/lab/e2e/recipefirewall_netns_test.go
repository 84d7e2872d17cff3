//go:build nightly

package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The third machine is the inside server.
func TestRecipeFirewall(t *testing.T) {
	const instance instanceLines = "interface eth0\nvirtual_router_id 51\nvirtual_ipaddress {\n192.0.2.10/24\n10.0.0.1/24 dev eth1\n}\n"
	runRecipe(t, recipe{
		page: "docs/recipes/firewall.md", service: "conntrackd", client: newFirewallClient, keepalived: instance.forKeepalived,
		lab: netlab.Options{Nodes: 3, PeerNetwork: true, PeerSubnet4: netip.MustParsePrefix("10.0.0.0/24")},
		events: func(events []recipeEvent) []recipeEvent {
			return append(events, recipeEvent{"second LAN", []manager{byRaftvip}, []eventStep{
				{name: "the owner's inside port stops forwarding", do: blockInsidePort, outage: time.Minute, blind: secondLink, blindFor: 15 * time.Second},
			}})
		},
	})
}

func blockInsidePort(s *site) {
	must(s.t, s.lab.Isolate(s.first.Host, netlab.Peer))
	s.noticed(s.first, "degraded")
	must(s.t, s.lab.Heal())
}

// A firewallClient connects from outside to the forwarded port, and from inside to a host that has no route back.
type firewallClient struct {
	site *site
	ways []firewallWay
}

type firewallWay struct {
	from *netlab.Host
	to   netip.Addr
}

func newFirewallClient(s *site) appClient {
	inside, outside := s.lab.Node(2), s.lab.Client(0)
	exec1(s.t, inside, "sh", "-ec", "ip link set eth0 down; ip route replace default via 10.0.0.1")
	serveName(s.t, inside, "inside")
	serveName(s.t, outside, "outside")
	return firewallClient{s, []firewallWay{{outside, documentedVIP}, {inside, outside.Addr4(netlab.Front)}}}
}

// open returns a connection on which the server has answered.
func (w firewallWay) open() (net.Conn, error) {
	conn, err := dialFromHost(w.from, "tcp", netip.AddrPortFrom(w.to, namePort).String())
	if err != nil {
		return nil, err
	}
	defer time.AfterFunc(time.Second, func() { conn.Close() }).Stop()
	if _, err := askName(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c firewallClient) request() error {
	for _, way := range c.ways {
		conn, err := way.open()
		if err != nil {
			return err
		}
		conn.Close()
	}
	return nil
}

// hold keeps 20 connections in each direction, half of them busy. No event excuses their loss.
func (c firewallClient) hold() func() error {
	var running sync.WaitGroup
	ways, done := slices.Repeat(c.ways, 20), make(chan struct{})
	errs := make([]error, len(ways))
	for i, way := range ways {
		conn, pause := get[net.Conn](c.site.t)(way.open()), time.Hour
		if i < len(ways)/2 {
			pause = requestEvery
		}
		running.Go(func() { errs[i] = askUntil(done, conn, pause) })
	}
	time.Sleep(time.Second) // for conntrackd
	return func() error {
		close(done)
		running.Wait()
		if lost := slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(lost) > 0 {
			return fmt.Errorf("%d of %d forwarded connections were lost: %w", len(lost), len(ways), lost[0])
		}
		return nil
	}
}

// askUntil uses a connection after each pause and at the end, and closes it.
func askUntil(done <-chan struct{}, conn net.Conn, pause time.Duration) (err error) {
	defer conn.Close()
	for last := false; err == nil && !last; _, err = askName(conn) {
		select {
		case <-done:
			last = true
		case <-time.After(pause):
		}
	}
	return err
}
