package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// recipeFile returns the block of docs/connections.md that begins with a word.
func recipeFile(t *testing.T, word string) string {
	page := get[[]byte](t)(os.ReadFile(filepath.Join(repository, "docs/connections.md")))
	for _, m := range fencedBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.HasPrefix(m[3], word) {
			return m[3]
		}
	}
	t.Fatalf("no block begins with %q", word)
	return ""
}

// A keepAliveClient sends one request after the other. Unlike net/http, it retries nothing.
type keepAliveClient struct {
	host *netlab.Host
	conn net.Conn
}

func (c *keepAliveClient) get() (server string, err error) {
	if c.conn == nil {
		if err := c.host.Do(func() error {
			c.conn, err = net.DialTimeout("tcp", documentedVIP.String()+":80", connectionWait)
			return err
		}); err != nil {
			return "", err
		}
	}
	c.conn.SetDeadline(time.Now().Add(connectionWait))
	if _, err := io.WriteString(c.conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n"); err != nil {
		return "", err
	}
	r, err := http.ReadResponse(bufio.NewReader(c.conn), nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(r.Body)
	if r.Close {
		c.conn.Close()
		c.conn = nil
	}
	return string(body), err
}

// The recipe upgrades both balancers under the shipped unit. The benchmark repeats it under load.
func TestConnectionsGuideHAProxy(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	f.install()
	for _, m := range f.machines {
		must(t, m.WriteFile(ownFile, "raft {\n heartbeat_timeout 2s\n}\n"+recipeFile(t, "vrrp_instance"), 0o640))
		must(t, m.WriteFile("/etc/haproxy/haproxy.cfg", "global\n maxconn 100\n"+recipeFile(t, "defaults")+
			" mode http\n timeout client 1m\nfrontend web\n bind :80\n http-request return content-type text/plain string "+m.Name+"\n", 0o644))
		f.run(m, "systemctl start haproxy")
	}
	f.found(f.machines, "")
	f.eventually("both nodes to be eligible", func() error {
		_, err := f.machines[0].Must(f.ctx, "raftvip transfer lb2 && raftvip transfer lb1")
		return err
	})
	g := f.guide("docs/connections.md")
	steps, client := g.take(), keepAliveClient{host: f.lab.Client(0)}
	defer func() {
		if client.conn != nil {
			client.conn.Close()
		}
	}()
	for i, m := range f.machines {
		other := f.machines[1-i].Name
		if server := get[string](t)(client.get()); server != m.Name {
			t.Fatalf("%s answers before the upgrade of %s", server, m.Name)
		}
		g.enter(m, steps[0])
		if server := get[string](t)(client.get()); server != m.Name {
			t.Errorf("%s answers on a connection that drains on %s", server, m.Name)
		}
		for _, step := range steps[1:] {
			g.enter(m, step)
			f.eventually("an answer of "+other, func() error {
				if server := get[string](t)(client.get()); server != other {
					return errors.New(server + " answers")
				}
				return nil
			})
		}
	}
}

// A routed and a port-forwarded connection through a strict firewall survive a move, and the crash that brings the addresses back.
func TestConnectionsGuideConntrackd(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	c := newCluster(t, setup{nodes: 2, rivals: 1})
	a, b, client, server := c.Nodes[0], c.Nodes[1], c.Lab.Client(0), c.Lab.Node(2)
	inside := netip.MustParseAddr("198.51.100.2")
	exec1(t, client, "ip", "route", "add", inside.String(), "via", vip4.String())
	exec1(t, server, "sh", "-ec", "ip -4 addr flush eth0; ip addr add 198.51.100.2/24 dev eth0; ip route add default via 198.51.100.1")
	serveName(t, server, "inside")
	for i, n := range c.Nodes {
		exec1(t, n.Host, "nft", "add table ip t; add chain ip t c { type filter hook forward priority 0; policy drop; };"+
			"add rule ip t c ct state established accept; add rule ip t c tcp flags == syn accept;"+
			fmt.Sprintf("add chain ip t n { type nat hook prerouting priority 0; }; add rule ip t n ip daddr %v tcp dport %d dnat to %v", vip4, namePort, inside))
		exec1(t, n.Host, "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0",
			"net.netfilter.nf_conntrack_tcp_be_liberal=1")
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(
			"raft {\n tiebreak lan gateway none\n}\nvrrp_instance GW {\n interface eth0\n priority %d\n tickle_connections\n"+
				" virtual_ipaddress {\n  %v/24\n  198.51.100.1/24\n }\n}\n", 150-i, vip4)))
		here := strings.NewReplacer("10.0.0.11", n.Host.Addr4(netlab.Front).String(), "10.0.0.12", c.Nodes[1-i].Host.Addr4(netlab.Front).String(),
			"eth1", "eth0", "/run/lock", n.Dir, "/run", n.Dir)
		page := get[[]byte](t)(os.ReadFile(filepath.Join(repository, "docs/recipes/firewall.md")))
		file := get[string](t)(n.WriteFile("conntrackd.conf", here.Replace(string(regexp.MustCompile(`(?s)(Sync .*?)END`).FindSubmatch(page)[1]))))
		get[*netlab.Proc](t)(n.Host.Start(netlab.Cmd{Name: "conntrackd", Args: []string{"conntrackd", "-C", file}}))
	}
	must(t, c.Found(bounded(t, time.Minute)))
	owner(t, c, a)
	through := clients{t, "inside", []net.Conn{get[net.Conn](t)(dialName(t, client, inside)), get[net.Conn](t)(dialName(t, client, vip4))}}
	through.served()
	netlab.MustWait(t, connectionWait, "the entry on the standby", func() error {
		if out := exec1(t, b.Host, "conntrack", "-L", "--reply-src", inside.String()); strings.Count(out, "ESTABLISHED") < len(through.conns) {
			return errors.New(out)
		}
		return nil
	})
	transferWhenEligible(t, b)
	must(t, c.WaitHeldBy(bounded(t, connectionWait), b, vip4)) // the previous owner has sent its resets, if any
	through.served()
	// Leave the window that the first node remembers.
	const requests = 20000
	get[int](t)(through.conns[0].Write(make([]byte, requests)))
	get[int64](t)(io.CopyN(io.Discard, through.conns[0], int64(requests*len("inside\n"))))
	must(t, errors.Join(c.Lab.LinkDown(b.Host), b.Kill()))
	through.served()
}
