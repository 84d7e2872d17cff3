package lan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/sys/packetsock"
	"github.com/raftvip/raftvip/vip"
)

// maxFrame is how much of a frame is read. It holds an advertisement of all groups.
const maxFrame = 1024

// The routes to these reserved addresses (RFC 7600, RFC 5180) are the default routes. Nothing is
// sent to them. Listing all routes instead would take seconds on a router with a full table.
var remote = []netip.Addr{netip.MustParseAddr("192.0.0.8"), netip.MustParseAddr("2001:2::1")}

// A Kernel is the Network of a Linux machine.
type Kernel struct{}

// DefaultGateway implements Network.
func (Kernel) DefaultGateway(l vip.Link) (netip.Addr, error) {
	for _, to := range remote {
		routes, err := netlink.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{OifIndex: l.Index})
		if err != nil && !noRoute(err) {
			return netip.Addr{}, fmt.Errorf("find the default gateway on %s: %w", l.Name, err)
		}
		for _, r := range routes {
			if addr, ok := netip.AddrFromSlice(r.Gw); ok && r.LinkIndex == l.Index {
				return addr.Unmap(), nil
			}
		}
	}
	return netip.Addr{}, nil
}

// noRoute reports whether a lookup failed because the family is disabled or has no usable route.
func noRoute(err error) bool {
	causes := []error{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EOPNOTSUPP, unix.EINVAL, unix.EACCES}
	return slices.ContainsFunc(causes, func(e error) bool { return errors.Is(err, e) })
}

// filterOf passes the frames of a kind that arrive on the link's own VLAN. A test that fails jumps
// to the last instruction.
func filterOf(kind Kind) []bpf.Instruction {
	addressed := func(protocolAt, header uint32) []bpf.Instruction {
		return []bpf.Instruction{
			bpf.LoadAbsolute{Off: neighbor.EtherLen + protocolAt, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protoVRRP, SkipTrue: 2},
			bpf.LoadAbsolute{Off: neighbor.EtherLen + header, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: notVRRP, SkipTrue: 3, SkipFalse: 4},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: protoUDP, SkipTrue: 3},
			bpf.LoadAbsolute{Off: neighbor.EtherLen + header + 2, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: advertPort, SkipTrue: 1},
		}
	}
	var tests []bpf.Instruction
	switch kind {
	case IPv4:
		tests = addressed(protocolAt4, ipv4.HeaderLen)
	case IPv6:
		tests = addressed(protocolAt6, ipv6.HeaderLen)
	case Tap, ND:
		tests = []bpf.Instruction{
			bpf.LoadAbsolute{Off: 12, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 6},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: 6},
			bpf.LoadAbsolute{Off: neighbor.EtherLen + 6, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neighbor.ProtoICMPv6, SkipTrue: 4},
			bpf.LoadAbsolute{Off: neighbor.EtherLen + ipv6.HeaderLen, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ipv6.ICMPTypeNeighborSolicitation), SkipTrue: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipTrue: 1},
		}
	}
	n := uint8(len(tests))
	return slices.Concat([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: n + 5},
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 2},
		bpf.LoadExtension{Num: bpf.ExtVLANTag},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 0xfff, SkipTrue: n + 1},
	}, tests, []bpf.Instruction{bpf.RetConstant{Val: maxFrame}, bpf.RetConstant{Val: 0}})
}

// A packetSocket is a Socket. Its descriptor is non-blocking.
type packetSocket struct {
	conn     *packet.Conn
	raw      syscall.RawConn
	buf      [maxFrame]byte
	closed   chan struct{}
	watching sync.WaitGroup
}

// Listen implements Network.
func (Kernel) Listen(l vip.Link, kind Kind, arrived func()) (Socket, error) {
	protocol := int(kind.EtherType())
	if kind == Tap {
		protocol = unix.ETH_P_ALL
	}
	conn, err := packetsock.Open(l.Index, protocol, filterOf(kind)...)
	if err != nil {
		return nil, err
	}
	raw, err := conn.SyscallConn()
	const control = 7 // TC_PRIO_CONTROL passes the queue of a full link
	if err := errors.Join(err, ignoreOutgoing(conn), packetsock.SetOption(conn, unix.SOL_SOCKET, unix.SO_PRIORITY, control)); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	s := &packetSocket{conn: conn, raw: raw, closed: make(chan struct{})}
	if arrived != nil {
		s.watching.Go(func() { s.watch(arrived) })
	}
	return s, nil
}

// ignoreOutgoing saves a copy of each frame that is sent. Before Linux 4.20 the filter drops those copies.
func ignoreOutgoing(conn *packet.Conn) error {
	err := packetsock.SetOption(conn, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	if errors.Is(err, unix.ENOPROTOOPT) {
		return nil
	}
	return err
}

// watch reports each arrival, and reads nothing. A process that was paused therefore finds every
// frame in the queue, whichever goroutine resumes first.
func (s *packetSocket) watch(arrived func()) {
	for {
		_ = s.raw.Read(func(uintptr) bool { arrived(); return false }) // ends at Close, or while the link reports an error
		select {
		case <-s.closed:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (s *packetSocket) control(f func(fd int) error) (err error) {
	if closed := s.raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

func (s *packetSocket) Send(frame []byte) error {
	return s.control(func(fd int) error { _, err := unix.Write(fd, frame); return err })
}

func (s *packetSocket) Receive() []byte {
	n := 0
	read := func(fd int) (err error) { n, err = unix.Read(fd, s.buf[:]); return err }
	err := s.control(read)
	if errors.Is(err, unix.ENETDOWN) { // reported once after the link was down
		err = s.control(read)
	}
	if err != nil {
		return nil // the queue is empty; a broken socket also fails to send
	}
	return s.buf[:n]
}

func (s *packetSocket) Close() {
	close(s.closed)
	s.conn.Close()
	s.watching.Wait()
}
