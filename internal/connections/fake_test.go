package connections

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

const testGroup = "g"

var testVIP = netip.MustParseAddr("10.0.0.100")

// A world is four nodes in virtual time. The first one owns.
type world struct {
	t          *testing.T
	instance   config.Instance
	a, b, c, d *fakeNode

	mu    sync.Mutex // also of the nodes
	nodes map[string]*fakeNode
	notes []string
}

// A fakeNode is a Node and its Kernel.
type fakeNode struct {
	*world
	service *Service
	mux     *http.ServeMux
	id      string
	stop    func()
	outlook Outlook
	machine
}

type machine struct {
	role                         Role
	conns                        []tcpconn.Conn
	entry, atAbort               guard.Draining
	cut, retains, loopback, nft  bool
	calls, lists, walks, tickles int
	walkTakes, resetTakes        time.Duration
}

func inWorld(t *testing.T, instance config.Instance, test func(*world)) {
	testutil.Synctest(t, func(t *testing.T) {
		w, began := &world{t: t, instance: instance, nodes: map[string]*fakeNode{}}, time.Now()
		node := func(id string) *fakeNode {
			n := &fakeNode{world: w, id: id, mux: http.NewServeMux(), outlook: Outlook{OtherServes: true}}
			n.service = New(Config{
				Node: n, Kernel: n, Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Hour + time.Since(began) },
				File: func() *config.Config { return &config.Config{Instances: []*config.Instance{&w.instance}} },
			})
			n.service.Routes(n.mux)
			ctx, cancel := context.WithCancel(context.Background())
			var running sync.WaitGroup
			running.Go(func() { n.service.Run(ctx) })
			w.nodes[id], n.stop = n, func() { cancel(); running.Wait() }
			t.Cleanup(n.stop)
			return n
		}
		w.a, w.b, w.c, w.d = node("a"), node("b"), node("c"), node("d")
		w.a.own(true)
		test(w)
	})
}

func (w *world) move(from, to *fakeNode) {
	done := from.service.Depart(testGroup, to.id, false)
	from.own(false)
	done(true)
	to.own(true)
}

func expect[T any](w *world, what string, got, want T) {
	w.t.Helper()
	if !reflect.DeepEqual(got, want) {
		w.t.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

func (w *world) history() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.notes)
}

func (n *fakeNode) do(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *fakeNode) now() (m machine) {
	n.do(func() { m = n.machine })
	return m
}

func (n *fakeNode) own(owns bool) {
	n.do(func() { n.role = Role{Leading: owns, Owning: owns, Announced: owns} })
	n.service.Notify()
}

// serve gives the node so many connections.
func (n *fakeNode) serve(count int) {
	conns := make([]tcpconn.Conn, count)
	for i := range conns {
		conns[i].Flow = tcpconn.Flow{Local: netip.AddrPortFrom(testVIP, 80), Remote: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 16), 1}), uint16(i))}
	}
	n.do(func() { n.conns = conns })
}

type callerKey struct{}

func (n *fakeNode) Call(ctx context.Context, member, path string, in, out any) error {
	n.do(func() { n.calls++ })
	if n.now().cut || n.nodes[member].now().cut {
		<-ctx.Done()
		return ctx.Err()
	}
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	reply := httptest.NewRecorder()
	n.nodes[member].mux.ServeHTTP(reply, httptest.NewRequestWithContext(context.WithValue(ctx, callerKey{}, n.id), http.MethodPost, path, bytes.NewReader(body)))
	if reply.Code != http.StatusOK {
		return errors.New(reply.Body.String())
	}
	return json.Unmarshal(reply.Body.Bytes(), &out)
}

func (n *fakeNode) Peers() []string {
	return slices.DeleteFunc([]string{"a", "b", "c", "d"}, func(id string) bool { return id == n.id })
}

func (n *fakeNode) Addresses(string) []Address {
	m := n.now()
	return []Address{{Address: vip.Address{Prefix: netip.PrefixFrom(testVIP, 24), Link: "eth0"}, Up: m.role.Owning || m.retains, Instance: &n.instance, Drain: n.instance.DrainConnections}}
}

func (n *fakeNode) Links() []vip.Link {
	links := []vip.Link{{Index: 2, Name: "eth0", Running: true, MAC: net.HardwareAddr{5: n.id[0]}}}
	if n.now().loopback {
		links = append(links, vip.Link{Name: "lo", Addresses: []vip.KernelAddress{{Prefix: netip.PrefixFrom(testVIP, 32)}}})
	}
	return links
}

func (n *fakeNode) Note(_ context.Context, _ string, _ uint64, text string) error {
	n.do(func() { n.notes = append(n.notes, text) })
	return nil
}

func (n *fakeNode) Drain(_ netip.Addr, d guard.Draining) error {
	n.do(func() { n.entry = d })
	return nil
}

func (n *fakeNode) Sockets() ([]tcpconn.Conn, error) {
	n.do(func() { n.lists++ })
	return slices.Clone(n.now().conns), nil
}

func (n *fakeNode) Abort(conns []tcpconn.Conn) ([]tcpconn.Conn, error) {
	time.Sleep(time.Duration(len(conns)) * n.now().resetTakes)
	if until := n.now().entry.ResetUntil; until != 0 && until < n.service.cfg.Now() {
		n.t.Error("the guard has dropped resets, because their permission had ended")
	}
	n.do(func() { n.conns, n.atAbort = n.conns[min(len(conns), len(n.conns)):], n.entry })
	return nil, nil
}

func (n *fakeNode) Translated([]netip.Addr) ([]tcpconn.Conn, time.Duration, error) {
	n.do(func() { n.walks++ })
	return nil, n.now().walkTakes, nil
}

func (n *fakeNode) Kind() guard.Kind {
	if n.now().nft {
		return guard.NFT
	}
	return guard.BPFTCX
}

func (n *fakeNode) Tickle(flows []tcpconn.Flow, _ int) error {
	n.do(func() { n.tickles += len(flows) })
	return nil
}

func (n *fakeNode) Outlook(string) (o Outlook) {
	n.do(func() { o = n.outlook })
	return o
}

func (n *fakeNode) Retain(_ string, addrs []netip.Addr) { n.do(func() { n.retains = len(addrs) > 0 }) }
func (n *fakeNode) Role(string) Role                    { return n.now().role }
func (*fakeNode) Caller(ctx context.Context) string     { return ctx.Value(callerKey{}).(string) }
func (*fakeNode) Name(id string) string                 { return id }
func (*fakeNode) Groups() []string                      { return []string{testGroup} }
func (*fakeNode) Tracked(string) []string               { return nil }
func (*fakeNode) EndKeepAlives(context.Context, string, service.Drain) api.ProxyReload {
	return api.ProxyReload{}
}
func (*fakeNode) Publish()                                      {}
func (*fakeNode) CanDrain() error                               { return nil }
func (*fakeNode) Remember(_, _ netip.AddrPort, _ uint64) error  { return nil }
func (*fakeNode) OpenProber(int, tcpconn.Probe) (Prober, error) { return openLink{}, nil }

// An openLink carries every probe.
type openLink struct{}

func (openLink) Send(time.Time) error           { return nil }
func (openLink) Await([6]byte, time.Time) error { return nil }
func (openLink) Close() error                   { return nil }
