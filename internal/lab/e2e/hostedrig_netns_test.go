//go:build nightly

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A hostedNetwork has the addresses of two servers in different subnets, of their gateways, and of the service.
type hostedNetwork struct {
	servers, gateways [2]netip.Addr
	bits              int
	failover          netip.Addr
}

func addrs(a, b string) [2]netip.Addr {
	return [2]netip.Addr{netip.MustParseAddr(a), netip.MustParseAddr(b)}
}

var (
	hostedIPv4 = hostedNetwork{addrs("192.0.2.11", "198.51.100.12"), addrs("192.0.2.1", "198.51.100.1"), 24, netip.MustParseAddr("203.0.113.10")}
	hostedIPv6 = hostedNetwork{addrs("2001:db8:1::11", "2001:db8:2::12"), addrs("2001:db8:1::1", "2001:db8:2::1"), 64, netip.MustParseAddr("2001:db8:f::10")}
	// tunnelEnds are the servers' addresses on tun0.
	tunnelEnds = addrs("10.77.0.1", "10.77.0.2")
)

// A hostedSite is two servers with HAProxy that share no LAN, their router, a provider's API on it, and a client.
type hostedSite struct {
	*fleet
	hostedNetwork
	lb1, lb2       *netlab.Machine
	client, router *netlab.Host
	provider       *hostingProvider
	// hook is the text of the master hook.
	hook string
	// alsoAtBoot, if not nil, completes a server's network.
	alsoAtBoot func(server int)
}

func newHostedSite(t *testing.T, n hostedNetwork, o netlab.Options) *hostedSite {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	o.Nodes, o.Clients = 2, 2
	f := bootFleet(t, o)
	s := &hostedSite{fleet: f, hostedNetwork: n, lb1: f.machines[0], lb2: f.machines[1], client: f.lab.Client(0), router: f.lab.Client(1), hook: hidingHook}
	exec1(t, s.router, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.send_redirects=0",
		"net.ipv4.conf.eth0.send_redirects=0")
	s.onRouter("nft add table inet site; nft add chain inet site forward '{ type filter hook forward priority 0; }'")
	// The router stands for several, which the advertisements of tiebreak lan do not cross.
	s.onRouter("nft add chain inet site far '{ type filter hook forward priority 1; udp dport 3785 drop; }'")
	via := s.router.Addr4(netlab.Front)
	if n.failover.Is6() {
		via = s.router.Addr6(netlab.Front)
	}
	exec1(t, s.client, "sh", "-ec", fmt.Sprint("sysctl -qw net.ipv6.conf.eth0.accept_redirects=0; ip route add ", n.failover, " via ", via))
	must(t, f.lab.CutBoth(s.lb1.Host, s.lb2.Host, netlab.Front))
	s.startProvider()
	for i, m := range f.machines {
		s.onRouter(fmt.Sprintf("ip address add %v/%d dev eth0 nodad 2>/dev/null", n.gateways[i], n.bits))
		s.connect(i)
		f.run(m, fmt.Sprintf("printf '127.0.0.1 localhost\\n%v lb1\\n%v lb2\\n' >/etc/hosts", n.servers[0], n.servers[1]))
		s.provider.giveAccount(i)
	}
	f.install()
	f.startNamingHAProxy()
	f.runAll("systemctl enable haproxy")
	return s
}

func (s *hostedSite) onRouter(script string) { exec1(s.t, s.router, "sh", "-ec", script) }

// connect puts a server into its own subnet.
func (s *hostedSite) connect(server int) {
	exec1(s.t, s.machines[server].Host, "sh", "-ec", fmt.Sprintf("ip address flush dev eth0 scope global; sysctl -qw net.ipv6.conf.eth0.accept_redirects=0;"+
		"ip address add %v/%d dev eth0 nodad 2>/dev/null; ip route replace default via %v", s.servers[server], s.bits, s.gateways[server]))
	if s.alsoAtBoot != nil {
		s.alsoAtBoot(server)
	}
}

func (s *hostedSite) boot(server int) {
	s.t.Helper()
	must(s.t, s.machines[server].PowerOn(s.ctx, func() { s.connect(server) }))
}

// split keeps the servers from each other, and from nothing else.
func (s *hostedSite) split() (heal func()) {
	family := map[bool]string{true: "ip", false: "ip6"}[s.failover.Is4()]
	s.onRouter(fmt.Sprintf("nft add rule inet site forward %s saddr '{ %v, %v }' %[1]s daddr '{ %[2]v, %[3]v }' drop", family, s.servers[0], s.servers[1]))
	return func() { s.onRouter("nft flush chain inet site forward") }
}

// cutUplink leaves the carrier.
func (s *hostedSite) cutUplink(m *netlab.Machine) (repair func()) {
	// In the opposite order, a database could confirm a write between the two cuts, and not replicate it.
	must(s.t, errors.Join(s.lab.CutBoth(m.Host, s.client), s.lab.CutBoth(m.Host, s.router)))
	return func() { must(s.t, errors.Join(s.lab.Join(m.Host, s.router), s.lab.Join(m.Host, s.client))) }
}

// servedBy returns the name on the client's page, or "nobody".
func (s *hostedSite) servedBy() string {
	page, err := getPage(dialer{from: s.client, to: s.failover, port: web{}.port()}, "/")
	if err != nil {
		return "nobody"
	}
	return page
}

func (s *hostedSite) awaitServer(m *netlab.Machine) {
	s.t.Helper()
	s.eventually("a page of "+m.Name, func() error {
		if got := s.servedBy(); got != m.Name {
			return fmt.Errorf("%s serves", got)
		}
		return nil
	})
}

// gapDuring returns the longest time in which the client got no page.
func (s *hostedSite) gapDuring(steps func()) time.Duration {
	s.t.Helper()
	return get[Requests](s.t)(RequestDuring(s.client, s.failover, 100*time.Millisecond, func() error { steps(); return nil })).Gap
}

// startTunnel gives a server tun0, whose packets cross the router in UDP, as WireGuard's do. stop must precede a boot.
func (s *hostedSite) startTunnel(server int) (stop func()) {
	const port = 51820
	host, peer := s.machines[server].Host, netip.AddrPortFrom(s.servers[1-server], port)
	dev := &netlink.Tuntap{LinkAttrs: netlink.LinkAttrs{Name: "tun0"}, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1}
	var socket *net.UDPConn
	must(s.t, host.Do(func() (err error) {
		socket, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port})
		return errors.Join(err, netlink.LinkAdd(dev))
	}))
	exec1(s.t, host, "sh", "-ec", fmt.Sprintf("ip link set tun0 mtu 1420 up; ip address add %v/24 dev tun0", tunnelEnds[server]))
	var relays sync.WaitGroup
	relay := func(from io.Reader, send func([]byte)) {
		packet := make([]byte, 2048)
		for {
			n, err := from.Read(packet)
			if errors.Is(err, os.ErrClosed) || errors.Is(err, net.ErrClosed) {
				return
			}
			send(packet[:n])
		}
	}
	// A packet that cannot be sent is lost, as on any network.
	relays.Go(func() { relay(dev.Fds[0], func(p []byte) { _, _ = socket.WriteToUDPAddrPort(p, peer) }) })
	relays.Go(func() { relay(socket, func(p []byte) { _, _ = dev.Fds[0].Write(p) }) })
	stop = sync.OnceFunc(func() { must(s.t, errors.Join(socket.Close(), dev.Fds[0].Close())); relays.Wait() })
	s.t.Cleanup(stop)
	return stop
}

// hidingHook is what tutorials have. It hides a failure, and retries unless /run/once exists.
const hidingHook = `#!/bin/sh
. /etc/failover.env
for try in $(seq 10); do
    curl -fsg --netrc-file /etc/failover.netrc --connect-timeout 1 --max-time 30 --data "active_server_ip=$SERVER" "$API" && break
    [ -e /run/once ] && break
    sleep 2
done
exit 0
`

// recipeHook returns the hook of the recipe.
func recipeHook(t *testing.T) string {
	page := get[[]byte](t)(os.ReadFile(filepath.Join(repository, "docs/recipes/hosted.md")))
	hook := regexp.MustCompile(`(?s)\n(#!/bin/sh\n.*?\n)END\n`).FindSubmatch(page)
	if hook == nil {
		t.Fatal("the recipe has no hook")
	}
	return string(hook[1])
}

const (
	hookPath   = "/usr/local/bin/move"
	masterHook = "notify_master " + hookPath + "\n"
)

// startKeepalivedWith starts a unicast pair in which lb1 is preferred. lines complete the instance.
func (s *hostedSite) startKeepalivedWith(link string, ends [2]netip.Addr, lines string) {
	for i, m := range s.machines {
		must(s.t, m.WriteFile(hookPath, s.hook, 0o755))
		must(s.t, m.WriteFile(keepalivedFile, fmt.Sprintf(`global_defs {
script_user root
}
vrrp_script haproxy {
script "/usr/bin/pgrep -x haproxy"
interval 1
}
vrrp_instance web {
state BACKUP
interface %s
virtual_router_id 51
priority %d
unicast_src_ip %v
unicast_peer {
%v
}
track_script {
haproxy
}
%s}
`, link, 150-50*i, ends[i], ends[1-i], lines), 0o644))
		s.run(m, "systemctl enable --now keepalived")
	}
	s.awaitServer(s.lb1)
}

func (s *hostedSite) addressOn(link string) string {
	return fmt.Sprintf("virtual_ipaddress {\n%v dev %s\n}\n", netip.PrefixFrom(s.failover, s.failover.BitLen()), link)
}

// migrateToRouted types the README's two commands.
func (s *hostedSite) migrateToRouted() {
	s.t.Helper()
	s.says(s.lb2, "raftvip migrate --dry-run", "the pair gets tiebreak routed")
	s.says(s.lb1, s.migrateFirst(s.lb2), "The pair fails over as keepalived does")
	s.awaitServer(s.lb1)
	s.awaitHealthyPair()
}
