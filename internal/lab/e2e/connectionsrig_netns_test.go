package e2e

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	namePort = 7000
	// connectionWait is far longer than any step takes, and far shorter than the tests' drain_connections.
	connectionWait = 20 * time.Second
)

var bothFamilies = []netip.Addr{vip4, netip.MustParseAddr("fd00:99::100")}

// holdOpen makes a nameServer neither read nor close a connection.
const holdOpen = '.'

// A nameServer answers each byte with its name.
type nameServer struct{ aborted atomic.Int32 }

func serveName(t *testing.T, h *netlab.Host, name string) *nameServer {
	return serveNameOn(t, h, namePort, name)
}

func serveNameOn(t *testing.T, h *netlab.Host, port int, name string) *nameServer {
	var ln net.Listener
	must(t, h.Do(func() (err error) {
		c := net.ListenConfig{KeepAlive: -1}
		c.SetMultipathTCP(false)
		ln, err = c.Listen(t.Context(), "tcp", fmt.Sprint(":", port))
		return err
	}))
	s := &nameServer{}
	var running sync.WaitGroup
	running.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			defer c.Close()
			running.Go(func() { s.answer(c, name) })
		}
	})
	t.Cleanup(func() { ln.Close(); running.Wait() })
	return s
}

func (s *nameServer) answer(c net.Conn, name string) {
	var err error
	for b := make([]byte, 1); err == nil; {
		if _, err = c.Read(b); err == nil && b[0] == holdOpen {
			return
		} else if err == nil {
			_, err = fmt.Fprintln(c, name)
		}
	}
	c.Close()
	// A container's socket is reset. The clients of these tests close theirs in order.
	if errors.Is(err, syscall.ECONNABORTED) || errors.Is(err, syscall.ECONNRESET) {
		s.aborted.Add(1)
	}
}

// A servedCluster has a nameServer on each node. Its prober also judges who accepts connections.
type servedCluster struct {
	*Cluster
	t       *testing.T
	servers map[*Node]*nameServer
	setting setting
	client  *netlab.Host
	// backends are where the servers run.
	backends map[*Node]*netlab.Host
}

// A setting is what lies between the clients and the servers.
type setting string

const (
	plain       setting = "plain"
	published   setting = "published"   // destination NAT into a container's namespace
	redirected  setting = "redirected"  // destination NAT of the port only
	masqueraded setting = "masqueraded" // the clients are behind a NAT router
)

// chosenSetting is the setting of the tests that work in all. "make connections" goes through them.
func chosenSetting(t *testing.T) setting {
	s := setting(cmp.Or(os.Getenv("RAFTVIP_CONNECTIONS_SETTING"), string(plain)))
	if !slices.Contains([]setting{plain, published, redirected, masqueraded}, s) {
		t.Fatalf("unknown setting %q", s)
	}
	return s
}

// behind makes a namespace behind a host that routes for it, with the addresses 172.16.N.2 and fd16:N::2.
func behind(t *testing.T, router *netlab.Host, n int) *netlab.Host {
	h := router.Inner(t)
	exec1(t, router, "sh", "-ec", fmt.Sprintf("sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0;"+
		"ip link add inner up type veth peer name eth0 netns %s; ip a add 172.16.%d.1/24 dev inner; ip a add fd16:%[2]d::1/64 dev inner nodad", h.Namespace(), n))
	exec1(t, h, "sh", "-ec", fmt.Sprintf("ip link set eth0 up; ip a add 172.16.%d.2/24 dev eth0; ip a add fd16:%[1]d::2/64 dev eth0 nodad;"+
		"ip r add default via 172.16.%[1]d.1; ip r add default via fd16:%[1]d::1", n))
	return h
}

// serve starts a node's server.
func (c servedCluster) serve(i int, n *Node) {
	host, port, targets := n.Host, namePort, [2]string{}
	switch c.setting {
	case published:
		host, targets = behind(c.t, n.Host, i), [2]string{fmt.Sprintf("dnat ip to 172.16.%d.2", i), fmt.Sprintf("dnat ip6 to fd16:%d::2", i)}
	case redirected:
		port++
		targets = [2]string{fmt.Sprintf("dnat ip to %v:%d", vip4, port), fmt.Sprintf("dnat ip6 to [%v]:%d", bothFamilies[1], port)}
	}
	if targets[0] != "" {
		exec1(c.t, n.Host, "nft", fmt.Sprintf("add table inet published; add chain inet published c { type nat hook prerouting priority -100; };"+
			"add rule inet published c tcp sport < 2000 accept;"+ // the prober reuses its ports
			"add rule inet published c ip daddr %v tcp dport %d %s; add rule inet published c ip6 daddr %v tcp dport %[2]d %[5]s",
			vip4, namePort, targets[0], bothFamilies[1], targets[1]))
		serveName(c.t, n.Host, n.Name) // for the prober, and for the node's own address
	}
	c.servers[n], c.backends[n] = serveNameOn(c.t, host, port, n.Name), host
}

// start starts nodes with one instance for each of bothFamilies. raft and instance are further lines of
// those blocks. The first node owns.
func (s setting) start(t *testing.T, nodes int, raft, instance string) servedCluster {
	c := servedCluster{
		Cluster: newCluster(t, setup{nodes: nodes, vips: bothFamilies, port: namePort, interval: 5 * time.Millisecond}),
		t:       t, setting: s, servers: map[*Node]*nameServer{}, backends: map[*Node]*netlab.Host{},
	}
	if c.client = c.Lab.Client(0); s == masqueraded {
		exec1(t, c.client, "nft", "add table inet router; add chain inet router c { type nat hook postrouting priority 100; }; add rule inet router c iifname inner masquerade")
		c.client = behind(t, c.client, 9)
	}
	for i, n := range c.Nodes {
		c.serve(i, n)
		// A lease that a busy machine loses would be a failover, which breaks connections.
		text := fmt.Sprintf("raft {\n heartbeat_timeout 1s\n %s\n}\ntrack_file load {\n file %s\n}\n", raft, get[string](t)(n.WriteFile("load", "0")))
		for k, prefix := range []string{"/24", "/64"} {
			text += fmt.Sprintf("vrrp_instance V%d {\n interface eth0\n virtual_router_id 5%[1]d\n priority %d\n %s\n track_file {\n  load weight -50\n }\n virtual_ipaddress {\n  %v%s\n }\n}\n",
				k, 150-10*i, instance, bothFamilies[k], prefix)
		}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", text))
	}
	must(t, c.Begin(bounded(t, time.Minute)))
	if strings.Contains(raft, "separate") {
		get[map[string]*Node](t)(c.WaitOwners(bounded(t, time.Minute), nodes, map[string]string{"V0": c.Nodes[0].Name, "V1": c.Nodes[0].Name}))
	} else {
		must(t, c.WaitFormed(bounded(t, time.Minute)))
	}
	return c
}

// clients are connections that one server has answered.
type clients struct {
	t      *testing.T
	server string
	conns  []net.Conn
}

// dialName opens a connection without keep-alive probes, which would wake a waiting client by themselves.
func dialName(t *testing.T, from *netlab.Host, to netip.Addr) (c net.Conn, err error) {
	err = from.Do(func() error {
		c, err = (&net.Dialer{Timeout: connectionWait, KeepAlive: -1}).Dial("tcp", netip.AddrPortFrom(to, namePort).String())
		return err
	})
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

func askName(c net.Conn) (string, error) {
	c.SetDeadline(time.Now().Add(connectionWait))
	if _, err := c.Write([]byte{'?'}); err != nil {
		return "", err
	}
	name, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(name), err
}

// connect waits until a node serves both addresses, and opens two connections to each.
func (c servedCluster) connect(n *Node) clients {
	c.t.Helper()
	netlab.MustWait(c.t, connectionWait, n.Name+" to own", func() error {
		for _, g := range status(c.t, n).Groups {
			if g.State != "owner" || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.State != "present" || a.Announced == 0 }) {
				return fmt.Errorf("%+v", g)
			}
		}
		return nil
	})
	return c.open(n, 4)
}

// open opens so many connections to the owner, half of them to each address.
func (c servedCluster) open(n *Node, count int) clients {
	c.t.Helper()
	cs := clients{t: c.t, server: n.Name}
	for _, vip := range slices.Repeat(bothFamilies, count/2) {
		cs.conns = append(cs.conns, get[net.Conn](c.t)(dialName(c.t, c.client, vip)))
	}
	cs.served()
	return cs
}

// served fails unless the same server still answers on each connection.
func (cs clients) served() {
	cs.t.Helper()
	for _, c := range cs.conns {
		if name, err := askName(c); err != nil || name != cs.server {
			cs.t.Fatalf("connection to %v on %s: answered by %q, %v", c.RemoteAddr(), cs.server, name, err)
		}
	}
}

// busy keeps asking until stop is called, which fails if a request did.
func (cs clients) busy() (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	for _, c := range cs.conns {
		running.Go(func() {
			for ; !stopped.Load(); time.Sleep(2 * time.Millisecond) {
				if name, err := askName(c); err != nil || name != cs.server {
					cs.t.Errorf("busy connection to %v on %s: answered by %q, %v", c.RemoteAddr(), cs.server, name, err)
					return
				}
			}
		})
	}
	stop = func() { stopped.Store(true); running.Wait() }
	cs.t.Cleanup(stop)
	return stop
}

// woken fails unless each connection is reset while its client only waits.
func (cs clients) woken() {
	cs.t.Helper()
	for _, c := range cs.conns {
		c.SetDeadline(time.Now().Add(connectionWait))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			cs.t.Fatalf("a waiting client of %s: %v, want a reset", cs.server, err)
		}
	}
}

func (cs clients) close() {
	for _, c := range cs.conns {
		c.Close()
	}
}

// prints waits until a command on a node prints a text.
func (c servedCluster) prints(n *Node, command, text string) {
	c.t.Helper()
	netlab.MustWait(c.t, connectionWait, fmt.Sprintf("%s on %s to print %q", command, n.Name, text), func() error {
		r, err := n.Run(c.t.Context(), strings.Fields(command)...)
		if err == nil && !strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), text) {
			err = errors.New(r.String())
		}
		return err
	})
}

// says waits until a running program has printed a text.
func (c servedCluster) says(p *netlab.Proc, text string) {
	c.t.Helper()
	netlab.MustWait(c.t, connectionWait, text, func() error {
		if !strings.Contains(p.Output(), text) {
			return errors.New(p.Tail(1000))
		}
		return nil
	})
}

// transfer moves the addresses. A node that has just started or handed over may decline at first.
func (c servedCluster) transfer(to *Node, flags ...string) {
	c.t.Helper()
	netlab.MustWait(c.t, connectionWait, "a transfer to "+to.Name, func() error {
		_, err := to.Must(c.t.Context(), append([]string{"transfer", to.Name}, flags...)...)
		return err
	})
}

// freed waits until a node's server has seen so many of its sockets aborted.
func (c servedCluster) freed(n *Node, want int32) {
	c.t.Helper()
	netlab.MustWait(c.t, connectionWait, "aborted sockets on "+n.Name, func() error {
		if got := c.servers[n].aborted.Load(); got != want {
			return fmt.Errorf("%d, want %d", got, want)
		}
		return nil
	})
}

// pinClient makes the client deaf to announcements: it sends to this node.
func (c servedCluster) pinClient(n *Node) {
	for _, vip := range bothFamilies {
		exec1(c.t, c.Lab.Client(0), "ip", "neigh", "replace", vip.String(), "lladdr", n.Host.MAC(netlab.Front).String(), "dev", "eth0", "nud", "permanent")
	}
}

func (c servedCluster) onlyOn(n *Node) {
	c.t.Helper()
	for _, vip := range bothFamilies {
		must(c.t, c.WaitHeldBy(bounded(c.t, connectionWait), n, vip))
	}
}
