package witness

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A pair is a cluster of two nodes that wants a third vote. Each has an address of its own,
// and so has what it sends.
type pair struct {
	t      testing.TB
	secret pki.Secret
	token  pki.Token
	dir    string
	nodes  [2]*pairNode
}

type pairNode struct {
	*cluster.Node
	dir, address string
	network      *network
	cancel       context.CancelFunc
	done         chan error
	// stalled: the node's own Raft requests are lost, and all else passes.
	stalled atomic.Bool
}

func (n *pairNode) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.network.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &stallable{Conn: conn, node: n}, nil
}

// A stallable connection knows by the handshake whether it is for Raft's requests.
type stallable struct {
	net.Conn
	node *pairNode
	// raft counts the writes of such a one. The first two are the handshake, and pass: a dial that
	// fails would have the next requests fail at once.
	raft atomic.Int64
}

func (c *stallable) Write(b []byte) (int, error) {
	raft := c.raft.Load() > 0 || bytes.Contains(b, []byte(pki.ProtoGroups))
	if raft && c.raft.Add(1) > 2 && c.node.stalled.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// loopback stands for the real network, where a test needs the kernel's sockets or real load.
var loopback *daemontest.Network

// networkAt returns the network of the program at HOST:PORT.
func networkAt(sim *daemontest.Network, address string) *network {
	if sim == loopback {
		bound := *hostNetwork
		bound.dial = (&net.Dialer{ControlContext: from(address)}).DialContext
		return &bound
	}
	e := sim.Endpoint(netip.MustParseAddrPort(address).Addr())
	return &network{addresses: e, listen: e.Listen, dial: e.Dial, reach: e.Reach, join: e.Join}
}

// newPair founds the n-th pair, whose two nodes are started.
func newPair(t testing.TB, sim *daemontest.Network, n int, heartbeat time.Duration, groups ...string) *pair {
	t.Helper()
	p := &pair{t: t, secret: pki.NewSecret(), dir: t.TempDir()}
	authority, err := pki.NewAuthority(p.secret)
	if err != nil {
		t.Fatal(err)
	}
	p.token = pki.NewToken(authority)
	seed := &store.InitialState{Tokens: []state.TokenRecord{{ID: p.token.ID, Hash: p.token.Hash(), Expires: time.Now().Add(time.Hour), Uses: 10}}}
	for i, g := range groups {
		seed.Instances = append(seed.Instances, state.Instance{Name: g, Group: g, Addresses: []state.Address{
			{Prefix: netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i+1))},
		}})
	}
	for i := range p.nodes {
		p.nodes[i] = &pairNode{
			dir:     filepath.Join(p.dir, fmt.Sprintf("lb%d", i+1)),
			address: fmt.Sprintf("127.%d.%d.%d:7355", 1+os.Getpid()%250, n, i+1), // n is below 256
		}
		p.nodes[i].network = networkAt(sim, p.nodes[i].address)
	}
	name := func(i int) string { return fmt.Sprintf("lb%d-%d", i+1, n) }
	first := store.Identity{ClusterID: p.secret.ClusterID(), NodeID: store.NewNodeID(name(0)), Name: name(0), Origin: store.OriginInit}
	create(t, p.nodes[0].dir, first, p.secret, store.Cache{}, seed)
	p.start(0, heartbeat)
	eventually(t, "founded", func() bool { return p.nodes[0].State().Founded() })
	second := store.Identity{NodeID: store.NewNodeID(name(1)), Name: name(1), Origin: store.OriginJoin}
	var got cluster.JoinAnswer
	var secret pki.Secret
	eventually(t, "the second node is admitted", func() (ok bool) {
		var err error
		got, secret, err = p.nodes[1].network.join(context.Background(), p.nodes[0].address, p.token, nil, cluster.JoinRequest{
			NodeID: second.NodeID, Name: second.Name, Address: p.nodes[1].address, Clock: time.Now(),
		})
		return err == nil
	})
	second.ClusterID = got.ClusterID
	create(t, p.nodes[1].dir, second, secret, store.Cache{Heartbeat: got.Heartbeat, Addresses: []string{p.nodes[0].address}}, nil)
	p.start(1, heartbeat)
	return p
}

func create(t testing.TB, dir string, id store.Identity, secret pki.Secret, cache store.Cache, seed *store.InitialState) {
	t.Helper()
	data, err := store.OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer data.Close()
	if err := data.Create(id, secret, cache, seed); err != nil {
		t.Fatal(err)
	}
}

// from has connections leave from an address.
func from(address string) func(context.Context, string, string, syscall.RawConn) error {
	ip := netip.MustParseAddrPort(address).Addr().As4()
	return func(_ context.Context, _, _ string, c syscall.RawConn) (err error) {
		if fault := c.Control(func(fd uintptr) { err = unix.Bind(int(fd), &unix.SockaddrInet4{Addr: ip}) }); fault != nil {
			return fault
		}
		return err
	}
}

// start starts a node, as which one is again.
func (p *pair) start(i int, heartbeat time.Duration) {
	p.t.Helper()
	n := p.nodes[i]
	data, err := store.OpenDataDir(n.dir)
	if err != nil {
		p.t.Fatal(err)
	}
	id, err := data.Identity()
	if err != nil {
		p.t.Fatal(err)
	}
	ln, err := n.network.listen(n.address)
	if err != nil {
		p.t.Fatal(err)
	}
	log := testutil.Logger(p.t, id.Name)
	n.Node, err = cluster.OpenNode(cluster.Options{
		DataDir: data, Identity: id, Listener: ln, Advertise: n.address, Heartbeat: heartbeat,
		Content: func() []state.Instance { return nil }, Dial: n.dial, Log: log, RaftLog: log,
	})
	if err != nil {
		p.t.Fatal(err)
	}
	// About as much as a node says of itself.
	hint, err := json.Marshal(map[string]any{"check": map[string]any{"ready": true, "priority": 100}, "program": strings.Repeat("x", 1000)})
	if err != nil {
		p.t.Fatal(err)
	}
	n.SetHealth(hint)
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	n.done = make(chan error, 1)
	go func() {
		err := n.Run(ctx)
		data.Close()
		n.done <- err
	}()
	p.t.Cleanup(func() { p.stop(i) })
}

func (p *pair) stop(i int) {
	n := p.nodes[i]
	if n.cancel == nil {
		return
	}
	n.cancel()
	n.cancel = nil
	if err := <-n.done; err != nil {
		p.t.Errorf("node %s: %v", n.Self().Name, err)
	}
}

// leader is the node that leads with a lease, or nil.
func (p *pair) leader(group string) *pairNode {
	for _, n := range p.nodes {
		if n.cancel == nil || n.Group(group) == nil {
			continue
		}
		if s := n.Group(group).Status(); s.Leading && s.LeaseUntil > 0 {
			return n
		}
	}
	return nil
}

// voters is how many vote, as a node that runs sees it.
func (p *pair) voters() (most int) {
	for _, n := range p.nodes {
		if n.cancel == nil {
			continue
		}
		voters := 0
		for _, s := range n.Suffrages() {
			if s == cluster.SuffrageVoter {
				voters++
			}
		}
		most = max(most, voters)
	}
	return most
}

func (p *pair) adds() api.WitnessAdd {
	return api.WitnessAdd{Host: p.nodes[0].address, Token: p.token.Text(), Name: "w"}
}

func eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	deadline := time.Now().Add(60 * time.Second)
	for !cond() {
		if time.Now().After(deadline) {
			t.Fatalf("not within a minute: %s", what)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func freeAddress(t testing.TB) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return ln.Addr().String()
}
