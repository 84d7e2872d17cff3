package tcpconn

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/packetsock"
)

// A Probe tests whether a link carries a client's segment from one machine to another. Port security
// drops such a frame, because its source address is not the sender's. The segment is a reset from a
// documentation address (RFC 5737, RFC 3849), so no kernel replies to it.
type Probe struct {
	From, To [6]byte
	Address  netip.Addr // the destination
	Nonce    uint32
}

const (
	etherSize = 14
	// probePort is an ordinary client's port. Some switches drop segments from port 0.
	probePort = 49152
)

func (p Probe) frame() []byte {
	client, etherType := netip.MustParseAddr("2001:db8::1"), uint16(unix.ETH_P_IPV6)
	if p.Address.Is4() {
		client, etherType = netip.MustParseAddr("198.51.100.1"), unix.ETH_P_IP
	}
	flow := Flow{netip.AddrPortFrom(client, probePort), netip.AddrPortFrom(p.Address, 9)}
	return slices.Concat(p.To[:], p.From[:], binary.BigEndian.AppendUint16(nil, etherType), segment(flow, p.Nonce, flagRST))
}

// A Prober sends or receives one Probe on a link.
type Prober struct {
	conn  *packet.Conn
	probe Probe
}

// OpenProber starts to listen for p, whose sender need not be known yet.
func OpenProber(link int, p Probe) (*Prober, error) {
	size := uint32(len(p.frame()))
	// Only a socket for all protocols sees a frame before the guard does.
	conn, err := packetsock.Open(link, unix.ETH_P_ALL,
		bpf.LoadAbsolute{Off: size - tcpSize + 4, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: p.Nonce, SkipTrue: 1},
		bpf.RetConstant{Val: size},
		bpf.RetConstant{},
	)
	if err != nil {
		return nil, err
	}
	return &Prober{conn, p}, nil
}

// Send sends the probe three times, because a lost frame would cost every connection.
func (p *Prober) Send(deadline time.Time) error {
	err := p.conn.SetWriteDeadline(deadline)
	for i := 0; i < 3 && err == nil; i++ {
		_, err = p.conn.WriteTo(p.probe.frame(), &packet.Addr{HardwareAddr: p.probe.To[:]})
	}
	return err
}

// Await returns nil if the probe arrives from a MAC address before the deadline.
func (p *Prober) Await(from [6]byte, deadline time.Time) error {
	header := make([]byte, etherSize)
	err := p.conn.SetReadDeadline(deadline)
	for err == nil && !bytes.Equal(header[6:12], from[:]) {
		_, _, err = p.conn.ReadFrom(header)
	}
	return err
}

// Close waits for the kernel, which can take tens of milliseconds.
func (p *Prober) Close() error { return p.conn.Close() }
