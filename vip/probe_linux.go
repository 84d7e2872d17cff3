package vip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/sys/packetsock"
)

// A conflict probe is sent probeCount times, probeGap apart, and waits probeGap after the last.
// This follows RFC 5227 2.1.1 and RFC 4862 5.4, with shorter waits for a LAN and an interactive
// user.
const (
	probeCount = 3
	probeGap   = 200 * time.Millisecond
)

// errNoEthernet means that the link cannot be probed, like lo.
var errNoEthernet = errors.New("the interface has no Ethernet address")

// ProbeConflict checks whether another machine on the link answers for addr, and returns its MAC
// address. It takes about 600 ms if none does, and changes no neighbour cache. It needs
// CAP_NET_RAW, and the link must exist and be up. A link without an Ethernet address, such as lo,
// has no conflicts.
func ProbeConflict(ctx context.Context, link string, addr netip.Addr) (mac net.HardwareAddr, found bool, err error) {
	fail := func(err error) (net.HardwareAddr, bool, error) {
		return nil, false, fmt.Errorf("probe for %s on %s: %w", addr, link, err)
	}
	addr = addr.Unmap().WithZone("")
	q, err := openProber(link, addr)
	switch {
	case errors.Is(err, errNoEthernet):
		return nil, false, nil
	case err != nil:
		return fail(err)
	}
	defer func() { _ = q.conn.Close() }()
	for range probeCount {
		if mac, err := ask(ctx, q.conn, q.frame, q.to, addr, q.own); err != nil {
			return fail(err)
		} else if mac != nil {
			return mac, true, nil
		}
	}
	return nil, false, nil
}

// A prober is a socket on a link and the frame that probes for an address there.
type prober struct {
	conn  *packet.Conn
	frame []byte
	to    net.Addr
	own   []string // hardware addresses of this node
}

// openProber prepares to probe for addr on the link.
func openProber(link string, addr netip.Addr) (prober, error) {
	host, err := OpenHost()
	if err != nil {
		return prober{}, err
	}
	links, err := host.Links()
	host.Close()
	if err != nil {
		return prober{}, err
	}
	l, err := findLink(links, link)
	switch {
	case err != nil:
		return prober{}, err
	case len(l.MAC) != 6:
		return prober{}, errNoEthernet
	case !l.Running:
		return prober{}, errors.New("the interface is down")
	}
	frame, err := neighbor.ARPProbe(l.MAC, addr)
	etherType := ethernet.EtherTypeARP
	if addr.Is6() {
		frame, err = neighbor.DADSolicit(l.MAC, addr)
		etherType = ethernet.EtherTypeIPv6
	}
	if err != nil {
		return prober{}, err
	}
	conn, err := packetsock.Open(l.Index, int(etherType), forThisNode...)
	if err != nil {
		return prober{}, err
	}
	return prober{conn: conn, frame: frame, to: &packet.Addr{HardwareAddr: frame[:6]}, own: localMACs(links)}, nil
}

// forThisNode passes only frames of this node's own LAN. Frames of a VLAN that has no device here
// arrive with the packet type "other host", which packet.Addr does not report.
var forThisNode = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpLessThan, Val: unix.PACKET_OTHERHOST, SkipFalse: 1},
	bpf.RetConstant{Val: 1 << 18}, // all of it
	bpf.RetConstant{Val: 0},
}

// ask sends the frame and returns the first claimant of addr that is not one of
// own, or nil if there is none within probeGap.
func ask(ctx context.Context, conn *packet.Conn, frame []byte, to net.Addr, addr netip.Addr, own []string) (net.HardwareAddr, error) {
	if err := conn.SetDeadline(time.Now().Add(probeGap)); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	_, err := conn.WriteTo(frame, to)
	buf := make([]byte, 2048)
	for {
		var n int
		if err == nil {
			n, _, err = conn.ReadFrom(buf)
		}
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, nil
		case err != nil:
			return nil, err
		}
		if mac, ok := neighbor.Claimant(buf[:n], addr); ok && !slices.Contains(own, mac.String()) {
			return mac, nil
		}
	}
}
