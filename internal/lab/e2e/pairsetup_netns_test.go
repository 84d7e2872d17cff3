package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// pairTimeout is long enough that a busy machine costs no lease, so that tests can demand none is lost.
const pairTimeout = time.Second

// A testPair is a cluster of two nodes, of which a has the higher priority.
type testPair struct {
	*Cluster
	t    *testing.T
	a, b *Node
	// spare are further nodes, which have not joined.
	spare []*Node
	vips  []netip.Addr
	// vmac is set if the first instance has use_vmac.
	vmac bool
}

type pairSetup struct {
	// vips are the addresses. Several get one ownership group each.
	vips []netip.Addr
	// gateway makes the lab's client the default gateway of the nodes.
	gateway bool
	// forwards lets that gateway forward.
	forwards bool
	// cable gives the daemons a network of their own, on eth1.
	cable bool
	spare int
	// instance has further lines for each instance.
	instance string
	unjudged bool
	serial   bool
	// timeout replaces pairTimeout, unless it is 0.
	timeout time.Duration
}

// newPair prepares a pair. Call form next.
func newPair(t *testing.T, s pairSetup) *testPair {
	t.Helper()
	if s.vips == nil {
		s.vips = []netip.Addr{vip4}
	}
	c := newCluster(t, setup{nodes: 2 + s.spare, vips: s.vips, unjudged: s.unjudged, serial: s.serial, peerNetwork: s.cable, interval: 2 * time.Millisecond})
	p := &testPair{Cluster: c, t: t, a: c.Nodes[0], b: c.Nodes[1], spare: c.Nodes[2:], vips: s.vips, vmac: s.instance == "use_vmac"}
	if s.forwards {
		exec1(t, c.Lab.Client(0), "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	}
	for i, n := range c.Nodes {
		if s.gateway {
			p.routeVia(n, c.Lab.Client(0))
		}
		conf := fmt.Sprintf("global_defs {\n script_user root\n}\nraft {\n heartbeat_timeout %s\n}\n", cmp.Or(s.timeout, pairTimeout))
		if len(s.vips) > 1 {
			conf = strings.Replace(conf, "raft {", "raft {\n ownership separate", 1)
		}
		if s.cable {
			conf = strings.Replace(conf, "raft {", fmt.Sprintf("raft {\n advertise %s", n.Host.Addr4(netlab.Peer)), 1)
		}
		for k, a := range s.vips {
			conf += pairInstance(k+1, i, s.instance, a)
		}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", conf))
	}
	c.Nodes = c.Nodes[:2:2]
	return p
}

// pairInstance returns an instance for the file of a node. Later nodes have lower priorities.
func pairInstance(number, node int, lines string, a netip.Addr) string {
	return fmt.Sprintf("vrrp_instance VI_%d {\n interface eth0\n virtual_router_id %[1]d\n priority %d\n %s\n virtual_ipaddress {\n  %s\n }\n}\n", number, 150-10*node, lines, a)
}

func (p *testPair) routeVia(n *Node, gateway *netlab.Host) {
	via := gateway.Addr4(netlab.Front)
	if p.vips[0].Is6() {
		via = gateway.Addr6(netlab.Front)
	}
	exec1(p.t, n.Host, "ip", "route", "replace", "default", "via", via.String())
}

// addToRaft adds lines to the raft block of a node's file.
func (p *testPair) addToRaft(n *Node, lines string) {
	old := get[[]byte](p.t)(os.ReadFile(n.Config))
	must(p.t, os.WriteFile(n.Config, []byte(strings.Replace(string(old), "raft {", "raft {\n"+lines, 1)), 0o600))
}

// form runs init and join, and waits until a owns under the tie-breaker.
func (p *testPair) form(mode string) {
	p.t.Helper()
	must(p.t, p.Begin(bounded(p.t, time.Minute)))
	if mode == "owner" { // no pair gets it by default
		p.settled("lan", p.a)
		run(p.t, p.a, "tiebreak", "set", "owner")
	}
	p.settled(mode, p.a)
}

// settled waits until both nodes say that the tie-breaker is in force, and that owner serves.
func (p *testPair) settled(mode string, owner *Node) {
	p.t.Helper()
	for _, n := range []*Node{p.a, p.b} {
		p.await(n, "a settled pair", func(st api.Status) bool {
			tb := st.Tiebreak
			if tb == nil || tb.Mode != mode || tb.Pending || !servedBy(st, owner) || st.Cluster.Tolerates == nil || st.Cluster.Reachable != 2 {
				return false
			}
			if slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return !n.Eligible }) || mode != "register" && tb.Holder != owner.Name {
				return false
			}
			return mode == "owner" || tb.Ready && *st.Cluster.Tolerates == 1
		})
	}
	p.serves(owner)
}

func servedBy(st api.Status, n *Node) bool {
	return len(st.Groups) > 0 && !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return len(g.Addresses) > 0 && g.Owner != n.Name })
}

// await waits until the status of a node fulfils a condition.
func (p *testPair) await(n *Node, what string, ok func(api.Status) bool) (st api.Status) {
	p.t.Helper()
	netlab.MustWait(p.t, 40*time.Second, what+" on "+n.Name, func() (err error) {
		if st, err = n.Status(p.t.Context()); err == nil && !ok(st) {
			time.Sleep(100 * time.Millisecond) // each poll starts a process
			err = fmt.Errorf("%s\n%+v\n%s", st.Health, st.Tiebreak, strings.Join(st.Warnings, "\n"))
		}
		return err
	})
	return st
}

// warns waits until the status of a node has a warning with this text.
func (p *testPair) warns(n *Node, text string) api.Status {
	p.t.Helper()
	return p.await(n, fmt.Sprintf("the warning %q", text), func(st api.Status) bool {
		return strings.Contains(strings.Join(st.Warnings, "\n"), text)
	})
}

// serves waits until a client finds all addresses on a node.
func (p *testPair) serves(n *Node) {
	p.t.Helper()
	if p.vmac { // the answers do not name their sender, but the switch knows it
		netlab.MustWait(p.t, 30*time.Second, "the virtual MAC address on "+n.Name, func() error {
			owners, err := p.Lab.Owners(p.vips[0])
			at, atErr := p.Lab.LearnedAt(net.HardwareAddr{0, 0, 0x5e, 0, 1, 1})
			if len(owners) != 1 || at != n.Host {
				return errors.Join(fmt.Errorf("%v answer from the port of %v", owners, at), err, atErr)
			}
			return nil
		})
		return
	}
	for _, a := range p.vips {
		_, err := p.Lab.WaitOwner(bounded(p.t, 30*time.Second), a, n.Host)
		must(p.t, err)
	}
}

// undisturbed checks that a node keeps its lease during a fault, and for as long as one would last.
func (p *testPair) undisturbed(n *Node, fault func()) {
	p.t.Helper()
	before := len(n.Daemon().Output())
	control := netlab.StartControl(0)
	defer control.Stop()
	fault()
	time.Sleep(2 * pairTimeout)
	p.serves(n)
	since := n.Daemon().Output()[before:]
	// An owner has 0.4 timeouts to replace its peer's support, which a stalled machine can use up.
	if lapsed := strings.Contains(since, "not owner any more") || strings.Contains(since, "the lease has returned"); lapsed && control.Max() < pairTimeout/10 {
		p.t.Fatalf("%s lost its lease:\n%s", n.Name, since)
	}
}

func (p *testPair) stop(n *Node) {
	p.t.Helper()
	_, err := n.Stop()
	must(p.t, err)
}

// blockPort drops the traffic between the daemons, and nothing else.
func (p *testPair) blockPort() (unblock func()) {
	exec1(p.t, p.b.Host, "nft", "table inet block { chain in { type filter hook input priority 0; th dport 7355 drop; th sport 7355 drop; }; "+
		"chain out { type filter hook output priority 0; th dport 7355 drop; th sport 7355 drop; }; }")
	return func() { exec1(p.t, p.b.Host, "nft", "delete table inet block") }
}

// fileRegister returns the location of a directory that both nodes see, as they would a share.
func (p *testPair) fileRegister() string {
	dir := filepath.Join(p.Lab.Dir(), "share")
	must(p.t, os.Mkdir(dir, 0o700))
	return "file://" + dir
}

// joinNew joins a node with an empty data directory through a member, and starts it.
func (p *testPair) joinNew(n, through *Node, args ...string) {
	p.t.Helper()
	must(p.t, os.RemoveAll(n.DataDir))
	must(p.t, n.Join(p.t.Context(), get[Ticket](p.t)(TicketFrom(run(p.t, through, "token", "create"))), args...))
	must(p.t, n.Start())
}
