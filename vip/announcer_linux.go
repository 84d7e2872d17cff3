package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/sys/packetsock"
)

// sendBuffer holds the frames of a burst for a thousand addresses on a slow link.
const sendBuffer = 4 << 20

// PacketAnnouncer is the Announcer for the network namespace in which it is first used. One unbound
// packet socket serves all links, so a link that is re-created needs no action. The socket receives
// nothing. The caller must call Close.
type PacketAnnouncer struct {
	mu   sync.Mutex
	conn *packet.Conn // nil if not open
	raw  syscall.RawConn
}

var _ Announcer = (*PacketAnnouncer)(nil)

// NewAnnouncer returns an announcer that opens its socket on first use, or in Prepare.
func NewAnnouncer() *PacketAnnouncer { return &PacketAnnouncer{} }

// Prepare opens the socket now, which needs CAP_NET_RAW.
func (p *PacketAnnouncer) Prepare() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open()
}

// Close closes the socket. A later Announce opens it again.
func (p *PacketAnnouncer) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.close()
}

// open is called with mu held.
func (p *PacketAnnouncer) open() error {
	if p.conn != nil {
		return nil
	}
	conn, err := packetsock.Open(0, 0)
	if err != nil {
		return err
	}
	if packetsock.SetOption(conn, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBuffer) != nil {
		_ = packetsock.SetOption(conn, unix.SOL_SOCKET, unix.SO_SNDBUF, sendBuffer)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		_ = conn.Close()
		return fmt.Errorf("open packet socket: %w", err)
	}
	p.conn, p.raw = conn, raw
	return nil
}

// close is called with mu held.
func (p *PacketAnnouncer) close() error {
	if p.conn == nil {
		return nil
	}
	conn := p.conn
	p.conn, p.raw = nil, nil
	return conn.Close()
}

// Announce sends one gratuitous ARP or unsolicited neighbour advertisement on the link, from the
// link's MAC address. It never waits: it returns ErrBusy if the transmit queue is full.
func (p *PacketAnnouncer) Announce(link Link, addr netip.Addr) error {
	return p.announce(link, addr, neighbor.GratuitousARP)
}

// announceByReply implements replier.
func (p *PacketAnnouncer) announceByReply(link Link, addr netip.Addr) error {
	return p.announce(link, addr, neighbor.GratuitousARPReply)
}

func (p *PacketAnnouncer) announce(link Link, addr netip.Addr, gratuitous func(net.HardwareAddr, netip.Addr) ([]byte, error)) error {
	if len(link.MAC) != 6 {
		return fmt.Errorf("announce %s: interface %s has no Ethernet address", addr, link.Name)
	}
	var frame []byte
	var err error
	etherType := ethernet.EtherTypeARP
	if addr.Is4() {
		frame, err = gratuitous(link.MAC, addr)
	} else {
		etherType = ethernet.EtherTypeIPv6
		frame, err = neighbor.UnsolicitedNA(link.MAC, addr, link.Forwards6)
	}
	if err != nil {
		return fmt.Errorf("announce %s: %w", addr, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.open(); err != nil {
		return fmt.Errorf("announce %s: %w", addr, err)
	}
	err = p.send(link.Index, etherType, frame)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOBUFS):
		return fmt.Errorf("announce %s on %s: %w", addr, link.Name, ErrBusy)
	case errors.Is(err, unix.ENETDOWN), errors.Is(err, unix.ENXIO), errors.Is(err, unix.ENODEV):
		// The link failed; the socket is still usable.
	default:
		_ = p.close()
	}
	return fmt.Errorf("announce %s on %s: %w", addr, link.Name, err)
}

// send passes the frame to the link, or returns EAGAIN. It is called with mu held.
//
// packet.Conn.WriteTo is unsuitable for two reasons. It waits for room in a full queue, so the
// frame could leave long after the gate was checked; a write deadline only shortens that wait, and
// an expired one blocks every frame. It also sends only on the link that its Conn is bound to, so
// every link, including a re-created one, would need its own socket, opened during a takeover.
func (p *PacketAnnouncer) send(link int, etherType ethernet.EtherType, frame []byte) error {
	var proto [2]byte // in network order, see packet(7)
	binary.BigEndian.PutUint16(proto[:], uint16(etherType))
	to := &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(proto[:]), Ifindex: link, Halen: 6}
	copy(to.Addr[:], frame[:6])
	var sent error
	err := p.raw.Write(func(fd uintptr) bool {
		sent = unix.Sendto(int(fd), frame, 0, to)
		return true // never retry, whatever the result
	})
	if err != nil {
		return err
	}
	return sent
}
