package daemontest

import (
	"net/netip"

	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A Wiring is a test's own Ethernet, with any number of links. The daemons' connections stay on the
// world's Network. The methods may be called with the world locked, so they must not call it.
type Wiring interface {
	// Boot sets up the interfaces of a new kernel, which has only Link.
	Boot(m *Machine, host *viptest.Host)
	DefaultGateway(m *Machine, link string) netip.Addr
	// Send takes a frame from a daemon. Machine.Deliver is the way back.
	Send(m *Machine, link string, frame []byte)
	Announce(m *Machine, link string, addr netip.Addr)
	// Answers says that a kernel has begun or ceased to answer for a virtual address.
	Answers(m *Machine, addr netip.Addr, yes bool)
}

// Deliver queues a frame in the daemon's sockets on a link.
func (m *Machine) Deliver(link string, frame []byte) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, s := range m.w.LAN.sockets {
		if s.Machine == m && s.link == link {
			s.offer(frame)
		}
	}
}

func (p *process) frames() lan.Network {
	if p.w.Wiring != nil {
		return wiredPort{p}
	}
	return lanPort{p}
}

// A wiredPort is the lan.Network of one process on a Wiring.
type wiredPort struct{ *process }

func (p wiredPort) DefaultGateway(l vip.Link) (netip.Addr, error) {
	return p.w.Wiring.DefaultGateway(p.Machine, l.Name), nil
}

func (p wiredPort) Listen(l vip.Link, kind lan.Kind, arrived func()) (lan.Socket, error) {
	return wiredSocket{p.open(l, kind, arrived)}, nil
}

// A wiredSocket holds up a stalled process, as its kernel does.
type wiredSocket struct{ *socket }

func (s wiredSocket) Send(frame []byte) error {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.kernel.awaitThaw(); !s.dead {
		s.w.Wiring.Send(s.Machine, s.link, frame)
	}
	return nil
}

func (s wiredSocket) Receive() []byte {
	s.w.mu.Lock()
	s.kernel.awaitThaw()
	s.w.mu.Unlock()
	return s.socket.Receive()
}
