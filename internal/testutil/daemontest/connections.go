package daemontest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

// A connectionTable has the TCP connections of clients to a machine's virtual addresses.
type connectionTable struct {
	open     []tcpconn.Conn
	lastPort uint16
}

func (t *connectionTable) remove(flow tcpconn.Flow) {
	t.open = slices.DeleteFunc(t.open, func(c tcpconn.Conn) bool { return c.Flow == flow })
}

// Connect opens a client's connection to an address on the machine. The clients' ports count from 1.
func (m *Machine) Connect(addr netip.Addr) (finish func()) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	t := &m.process.kernel.connections
	t.lastPort++
	flow := tcpconn.Flow{Local: netip.AddrPortFrom(addr, 80), Remote: netip.AddrPortFrom(netip.MustParseAddr("198.51.100.1"), t.lastPort)}
	t.open = append(t.open, tcpconn.Conn{Flow: flow})
	return func() {
		m.w.mu.Lock()
		defer m.w.mu.Unlock()
		t.remove(flow)
	}
}

// connectionKernel is the connections.Kernel of a kernel.
type connectionKernel struct {
	k     *kernel
	links func() []vip.Link
}

func (c connectionKernel) Links() []vip.Link                    { return c.links() }
func (connectionKernel) CanDrain() error                        { return nil }
func (connectionKernel) Drain(netip.Addr, guard.Draining) error { return nil }
func (connectionKernel) Translated([]netip.Addr) ([]tcpconn.Conn, time.Duration, error) {
	return nil, 0, nil
}
func (connectionKernel) Tickle([]tcpconn.Flow, int) error             { return nil }
func (connectionKernel) Remember(_, _ netip.AddrPort, _ uint64) error { return nil }
func (c connectionKernel) Kind() guard.Kind                           { return c.k.Kind() }

func (c connectionKernel) Sockets() (all []tcpconn.Conn, _ error) {
	c.k.call(func() { all = slices.Clone(c.k.connections.open) })
	return all, nil
}

func (c connectionKernel) Abort(all []tcpconn.Conn) ([]tcpconn.Conn, error) {
	c.k.call(func() {
		for _, conn := range all {
			c.k.connections.remove(conn.Flow)
			c.k.p.record("reset connection %d", conn.Remote.Port())
		}
	})
	return nil, nil
}

func (connectionKernel) OpenProber(int, tcpconn.Probe) (connections.Prober, error) {
	return workingRelay{}, nil
}

// workingRelay is the prober of a LAN that carries relayed frames.
type workingRelay struct{}

func (workingRelay) Send(time.Time) error           { return nil }
func (workingRelay) Await([6]byte, time.Time) error { return nil }
func (workingRelay) Close() error                   { return nil }
