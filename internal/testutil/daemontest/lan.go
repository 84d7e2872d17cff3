package daemontest

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ethernet"

	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// Router is the switch and the gateway. Frames pass through it, so a cut between two machines blocks
// only their connections. Two machines that reach the gateway therefore hear each other's frames,
// which is the condition under which the LAN tie-breaker promises one owner.
var Router = netip.MustParseAddr("192.0.2.254")

var routerMAC, strangerMAC = net.HardwareAddr{2, 0, 0, 0, 1, 254}, net.HardwareAddr{2, 0, 0, 0, 1, 253}

const (
	// frameDelay is how long a frame is in flight.
	frameDelay = 300 * time.Microsecond
	// maxQueued is how many frames a socket holds.
	maxQueued = 200
)

// A LAN carries the IPv4 frames of "tiebreak lan". The world's mutex guards it.
type LAN struct {
	w       *World
	sockets []*socket
	faults  LANFaults
	// answeredAt is when the gateway last answered ARP.
	answeredAt time.Time
	// asked has the times of each machine's ARP requests.
	asked    map[*Machine][]time.Time
	unicasts int
}

// LANFaults are the ways in which a LAN differs from a healthy one with a gateway that forwards.
type LANFaults struct {
	// NoRoute means that the machines have no default route.
	NoRoute bool
	// NoRouteOn is the only machine without one.
	NoRouteOn *Machine
	// GatewayOff means that the gateway does nothing, and NoForwarding that it only answers ARP.
	GatewayOff, NoForwarding bool
	// GatewayIgnores is a machine for which the gateway is off.
	GatewayIgnores *Machine
	// ARPEvery is the shortest time between two ARP replies of the gateway.
	ARPEvery time.Duration
	// Split means that each machine reaches only a gateway of its own.
	Split bool
	// Lost are the directions between machines in which frames are lost. Connections are not affected.
	Lost []Direction
	// OnlyARP means that all other frames are lost.
	OnlyARP bool
	// OnlyVRRP is port security that passes VRRP's protocol, and ARP unless it is a probe.
	OnlyVRRP bool
	// Stranger is an address for which a third machine answers.
	Stranger netip.Addr
}

// Set replaces the faults.
func (l *LAN) Set(f LANFaults) { l.w.Net.change(func() { l.faults = f }) }

// Split isolates the switch ports from each other. It does not cut the daemons' connections.
func (l *LAN) Split() (heal func()) {
	set := func(split bool) { l.w.Net.change(func() { l.faults.Split = split }) }
	set(true)
	return func() { set(false) }
}

// Requests returns when a machine's daemon has sent ARP requests since the last call, apart from announcements.
func (l *LAN) Requests(m *Machine) []time.Time {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	defer delete(l.asked, m)
	return l.asked[m]
}

// Unicasts counts the frames that have gone straight from one daemon to another.
func (l *LAN) Unicasts() int {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.unicasts
}

func (l *LAN) sends(m *Machine) bool    { return l.w.Net.cuts[Direction{m.IP, Router}] <= 0 }
func (l *LAN) receives(m *Machine) bool { return l.w.Net.cuts[Direction{Router, m.IP}] <= 0 }

func (l *LAN) passes(from, to *Machine) bool {
	return !l.faults.Split && l.sends(from) && l.receives(to) && !slices.Contains(l.faults.Lost, Direction{from.IP, to.IP})
}

func (l *LAN) after(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		l.w.mu.Lock()
		defer l.w.mu.Unlock()
		f()
	})
}

func etherTypeOf(frame []byte) ethernet.EtherType {
	return ethernet.EtherType(binary.BigEndian.Uint16(frame[12:]))
}

// deliver queues a frame in the sockets of a machine.
func (l *LAN) deliver(to *Machine, frame []byte) {
	for _, s := range l.sockets {
		if s.Machine == to && l.receives(to) {
			s.offer(frame)
		}
	}
}

// reply answers an ARP request. Its receiver tells a reply from a request by the Ethernet address.
func (l *LAN) reply(to *Machine, from net.HardwareAddr, addr netip.Addr) {
	frame, err := neighbor.ARPRequest(from, addr, to.MAC, to.IP)
	l.w.must(err)
	copy(frame, to.MAC)
	l.after(frameDelay, func() { l.deliver(to, frame) })
}

// carry takes a frame from a machine to all that receive it. Kernels answer even without a process.
func (l *LAN) carry(from *Machine, frame []byte) {
	f, isARP := l.faults, etherTypeOf(frame) == ethernet.EtherTypeARP
	isVRRP := etherTypeOf(frame) == ethernet.EtherTypeIPv4 && frame[23] == vrrpcompat.Protocol
	hasSender := isARP && [4]byte(frame[28:]) != [4]byte{}
	filtered := f.OnlyARP && !isARP || f.OnlyVRRP && !isVRRP && !hasSender
	if !l.sends(from) || filtered {
		return
	}
	f.GatewayOff = f.GatewayOff || f.GatewayIgnores == from
	var asked netip.Addr
	if isARP {
		asked = netip.AddrFrom4([4]byte(frame[38:]))
	}
	for _, to := range l.w.Machines {
		switch {
		case bytes.HasPrefix(frame, to.MAC) && l.passes(from, to):
			l.unicasts++
			l.deliver(to, frame)
		case bytes.HasPrefix(frame, ethernet.Broadcast) && to != from && l.passes(from, to):
			if l.deliver(to, frame); slices.Contains(l.w.holders[asked], to) && l.passes(to, from) {
				l.reply(from, to.MAC, asked)
			}
		case etherTypeOf(frame) != ethernet.EtherTypeIPv4 || f.GatewayOff || f.NoForwarding || f.Split && to != from:
		case bytes.HasPrefix(frame, routerMAC) && netip.AddrFrom4([4]byte(frame[30:])) == to.IP:
			l.after(frameDelay, func() { l.deliver(to, slices.Concat(to.MAC, routerMAC, frame[12:])) })
		}
	}
	if asked == Router && !f.GatewayOff && time.Since(l.answeredAt) >= f.ARPEvery {
		l.answeredAt = time.Now()
		l.reply(from, routerMAC, Router)
	}
	if isARP && asked == f.Stranger {
		l.reply(from, strangerMAC, asked)
	}
}

// A lanPort is the lan.Network of one process.
type lanPort struct{ *process }

func (p lanPort) DefaultGateway(vip.Link) (netip.Addr, error) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	if f := p.w.LAN.faults; f.NoRoute || f.NoRouteOn == p.Machine {
		return netip.Addr{}, nil
	}
	return Router, nil
}

func (p lanPort) Listen(l vip.Link, kind lan.Kind, arrived func()) (lan.Socket, error) {
	return p.open(l, kind, arrived), nil
}

func (p *process) open(l vip.Link, kind lan.Kind, arrived func()) *socket {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	s := &socket{process: p, link: l.Name, kind: kind, arrived: arrived}
	p.w.LAN.sockets = append(p.w.LAN.sockets, s)
	return s
}

// A socket is a lan.Socket.
type socket struct {
	*process
	link    string
	kind    lan.Kind
	arrived func()
	queue   [][]byte
}

// offer queues a frame if it is of the socket's kind. The world's mutex is held.
func (s *socket) offer(frame []byte) {
	t := etherTypeOf(frame)
	wanted := s.kind.EtherType() == t || s.kind == lan.Tap && (t == ethernet.EtherTypeARP || t == ethernet.EtherTypeIPv6)
	if wanted && len(s.queue) < maxQueued {
		if s.queue = append(s.queue, frame); s.arrived != nil {
			s.arrived()
		}
	}
}

func (s *socket) Send(frame []byte) error {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	l := s.w.LAN
	if s.dead {
		return nil
	}
	if etherTypeOf(frame) == ethernet.EtherTypeARP && len(l.asked[s.Machine]) < maxEvents {
		l.asked[s.Machine] = append(l.asked[s.Machine], time.Now())
	}
	if l.sends(s.Machine) {
		l.after(frameDelay, func() { l.carry(s.Machine, frame) })
	}
	return nil
}

func (s *socket) Receive() (frame []byte) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if len(s.queue) > 0 {
		frame, s.queue = s.queue[0], s.queue[1:]
	}
	return frame
}

func (s *socket) Close() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.w.LAN.sockets = slices.DeleteFunc(s.w.LAN.sockets, func(other *socket) bool { return other == s })
}
