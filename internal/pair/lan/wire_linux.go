package lan

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/sys/packetsock"
	"github.com/raftvip/raftvip/vip"
)

const (
	// maxFrame is how much of a frame is read, and maxFrames how many are read from a socket at once.
	maxFrame, maxFrames = 256, 1024
	// controlPriority is TC_PRIO_CONTROL. A question must pass the queue of a full link.
	controlPriority = 7
)

// neighbours passes the ARP and neighbour discovery frames that arrive on this link's own VLAN.
var neighbours = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: 13},
	bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 2},
	bpf.LoadExtension{Num: bpf.ExtVLANTag},
	bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 0xfff, SkipTrue: 9},
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 6},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: 6},
	bpf.LoadAbsolute{Off: neighbor.EtherLen + 6, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neighbor.ProtoICMPv6, SkipTrue: 4},
	bpf.LoadAbsolute{Off: neighbor.EtherLen + ipv6.HeaderLen, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ipv6.ICMPTypeNeighborSolicitation), SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipTrue: 1},
	bpf.RetConstant{Val: maxFrame},
	bpf.RetConstant{Val: 0},
}

// A socketKey identifies a packet socket. One for all protocols gets frames before the guard, which
// drops probes on a node without a lease. The gateway's answers use a socket for one protocol,
// which gets only what the machine's ingress filters pass.
type socketKey struct {
	link            string
	index, protocol int
}

type wire struct {
	Kernel
	sockets map[socketKey]*packet.Conn
	// gatewayMAC is where the last question was answered from, or nil. It saves a broadcast.
	gatewayMAC net.HardwareAddr
}

// Open implements Network.
func (k Kernel) Open() Wire { return &wire{Kernel: k, sockets: make(map[socketKey]*packet.Conn)} }

func (w *wire) socket(link string, protocol int) (*packet.Conn, vip.Link, error) {
	l, err := w.link(link)
	if err != nil {
		return nil, l, err
	}
	key := socketKey{link, l.Index, protocol}
	if w.sockets[key] == nil {
		conn, err := listen(l.Index, protocol)
		if err != nil {
			return nil, l, fmt.Errorf("listen on %s: %w", link, err)
		}
		w.sockets[key] = conn
	}
	return w.sockets[key], l, nil
}

func listen(index, protocol int) (*packet.Conn, error) {
	conn, err := packetsock.Open(index, protocol, neighbours...)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		packetsock.SetOption(conn, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1), // saves a copy of each frame sent
		packetsock.SetOption(conn, unix.SOL_SOCKET, unix.SO_PRIORITY, controlPriority)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// control runs f on the socket, which is non-blocking.
func control(conn *packet.Conn, f func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

// send asks for addr. A solicitation is broadcast too, because a standby has not joined the
// multicast group of a virtual address.
func (w *wire) send(link string, protocol int, src, addr netip.Addr, to net.HardwareAddr) error {
	conn, l, err := w.socket(link, protocol)
	if err != nil {
		return err
	}
	frame, err := neighbor.Ask(l.MAC, src, addr)
	if err != nil {
		return err
	}
	copy(frame, to)
	if err := control(conn, func(fd int) error { _, err := unix.Write(fd, frame); return err }); err != nil {
		return fmt.Errorf("ask for %s on %s: %w", addr, link, err)
	}
	return nil
}

// drain passes the queued messages to each. unicast means that a frame was addressed to this machine.
func drain(conn *packet.Conn, each func(m neighbor.Message, unicast bool)) {
	buf := make([]byte, maxFrame)
	for range maxFrames {
		n := 0
		err := control(conn, func(fd int) (err error) { n, err = unix.Read(fd, buf); return err })
		if errors.Is(err, unix.ENETDOWN) {
			continue // reported once after the link was down
		}
		if err != nil {
			return // the queue is empty; a broken socket also fails to send
		}
		if m, ok := neighbor.Parse(buf[:n]); ok {
			each(m, buf[0]&1 == 0)
		}
	}
}

func (w *wire) Listen(link string) error {
	_, _, err := w.socket(link, unix.ETH_P_ALL)
	return err
}

func (w *wire) Probe(t Target) error {
	return w.send(t.Link, unix.ETH_P_ALL, netip.Addr{}, t.Addr, ethernet.Broadcast)
}

func (w *wire) Receive() (frames []Frame) {
	links := w.Links()
	for key, conn := range w.sockets {
		if key.protocol != unix.ETH_P_ALL {
			continue
		}
		drain(conn, func(m neighbor.Message, unicast bool) {
			own := slices.ContainsFunc(links, func(l vip.Link) bool { return bytes.Equal(l.MAC, m.MAC) })
			frames = append(frames, Frame{Target: Target{key.link, m.Addr}, MAC: m.MAC.String(), Probe: m.Probe, Own: own && !(unicast && isVirtualMAC(m.MAC))})
		})
	}
	return frames
}

// isVirtualMAC reports whether both nodes may have this address (RFC 9568 7.3).
func isVirtualMAC(mac net.HardwareAddr) bool { return bytes.HasPrefix(mac, []byte{0, 0, 0x5e, 0}) }

func protocolOf(addr netip.Addr) int {
	if addr.Is4() {
		return unix.ETH_P_ARP
	}
	return unix.ETH_P_IPV6
}

func (w *wire) Ask(g Gateway) error {
	if !g.Addr.IsValid() {
		_, err := w.link(g.Link)
		return err
	}
	to := w.gatewayMAC
	if w.gatewayMAC = nil; to == nil {
		to = ethernet.Broadcast
	}
	return w.send(g.Link, protocolOf(g.Addr), g.Source, g.Addr, to)
}

func (w *wire) Answered(g Gateway) (answered bool) {
	if !g.Addr.IsValid() {
		_, err := w.link(g.Link)
		return err == nil
	}
	conn, _, err := w.socket(g.Link, protocolOf(g.Addr))
	if err != nil {
		return false // Ask returns the error
	}
	drain(conn, func(m neighbor.Message, unicast bool) {
		// The gateway's own broadcasts do not show that it hears this node. Only the answer to a
		// solicitation without a source is a multicast (RFC 4861 7.2.4).
		if m.Addr == g.Addr && !m.Probe && (unicast || g.Addr.Is6() && !g.Source.IsValid()) {
			answered, w.gatewayMAC = true, m.MAC
		}
	})
	return answered
}

func (w *wire) Close() {
	for _, conn := range w.sockets {
		conn.Close()
	}
}
