package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/packetsock"
	"github.com/raftvip/raftvip/internal/wait"
)

// Abort ends connections at their server and in conntrack, and sends each client a reset. It returns the
// connections for which it could send none. A local program gets ECONNABORTED.
func Abort(conns []Conn) (missed []Conn, _ error) {
	sockets := Filter(conns, func(c Conn) bool { return c.family != 0 })
	forwarded := Filter(conns, func(c Conn) bool { return c.family == 0 && !c.Opening })
	translated := Filter(conns, func(c Conn) bool { return c.nat != nil })
	missed, err := destroy(sockets)
	errs := []error{err}
	if len(forwarded) > 0 {
		more, err := resetForwarded(forwarded)
		missed, errs = Join(missed, more), append(errs, err)
	}
	if len(translated) > 0 { // last, because the resets need the translation
		errs = append(errs, forget(translated))
	}
	return missed, errors.Join(errs...)
}

const (
	// backendBurst is how many backends are asked at once. Their replies are awaited for burstWait, and
	// the last ones for backendWait.
	backendBurst = 256
	burstWait    = 20 * time.Millisecond
	backendWait  = 200 * time.Millisecond
	headersSize  = 80
)

// A resetter resets connections whose socket is in another namespace or on another machine. Neither
// conntrack nor sock_diag reveals their sequence numbers. So it sends the backend a SYN in the client's name,
// and reads both numbers from the challenge ACK (RFC 5961 4.2).
type resetter struct {
	replies *packet.Conn
	out     sender
	waiting map[Flow]Conn // by the backend's flow
	reset   map[Flow]bool
	pace    wait.Pacer
}

func resetForwarded(conns []Conn) (missed []Conn, err error) {
	r := resetter{out: sender{}, waiting: map[Flow]Conn{}, reset: map[Flow]bool{}}
	defer r.out.close()
	if err = r.run(conns); err != nil {
		err = fmt.Errorf("reset translated connections: %w", err)
	}
	return Filter(conns, func(c Conn) bool { return !r.reset[c.Flow] }), err
}

func (r *resetter) run(conns []Conn) (first error) {
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
		bpf.RetConstant{Val: headersSize},
		bpf.RetConstant{},
	})
	if err != nil {
		return err
	}
	if r.replies, err = packet.Listen(&net.Interface{}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter}); err != nil {
		return err
	}
	defer r.replies.Close()
	_ = packetsock.SetOption(r.replies, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, tickleBuffer) // refused in a user namespace
	for burst := range slices.Chunk(conns, backendBurst) {
		for _, c := range burst {
			r.pace.Rest() // not in await, whose time is limited
			if err := r.asClient(c, 0, flagSYN); err == nil {
				r.waiting[c.nat.backend] = c
			} else if first == nil {
				first = err
			}
		}
		if err := r.await(burstWait); err != nil {
			return err
		}
	}
	return errors.Join(first, r.await(backendWait))
}

// asClient sends a segment that conntrack translates like the client's own.
func (r *resetter) asClient(c Conn, seq uint32, flags byte) error {
	return r.out.send(Flow{c.Remote, c.Local}, seq, flags, false)
}

// await resets both ends of the connections whose backend replies in time.
func (r *resetter) await(limit time.Duration) error {
	err := r.replies.SetReadDeadline(time.Now().Add(limit))
	for b := make([]byte, headersSize); err == nil && len(r.waiting) > 0; {
		var n int
		n, _, err = r.replies.ReadFrom(b)
		from, tcp := parseSegment(b[:n])
		c, awaited := r.waiting[from]
		if !awaited {
			continue
		}
		delete(r.waiting, from)
		seq, ack, flags := binary.BigEndian.Uint32(tcp[4:]), binary.BigEndian.Uint32(tcp[8:]), tcp[13]
		if flags&flagRST == 0 {
			err = r.asClient(c, ack, flagRST)
		}
		if flags&(flagSYN|flagRST) == 0 { // otherwise the backend had forgotten the connection
			r.reset[c.Flow] = r.out.send(c.Flow, seq, flagRST, true) == nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

// parseSegment returns the flow of an IP packet's sender and its TCP header, or zero values.
func parseSegment(b []byte) (f Flow, tcp []byte) {
	var addresses []byte
	switch {
	case len(b) < 20+tcpSize:
	case b[0]>>4 == 4 && b[9] == unix.IPPROTO_TCP:
		addresses, tcp = b[12:20], b[min(int(b[0]&0xf)*4, len(b)):]
	case b[0]>>4 == 6 && b[6] == unix.IPPROTO_TCP:
		addresses, tcp = b[8:40], b[40:]
	}
	if len(tcp) < tcpSize {
		return f, nil
	}
	source, _ := netip.AddrFromSlice(addresses[:len(addresses)/2])
	destination, _ := netip.AddrFromSlice(addresses[len(addresses)/2:])
	return Flow{netip.AddrPortFrom(source, binary.BigEndian.Uint16(tcp)), netip.AddrPortFrom(destination, binary.BigEndian.Uint16(tcp[2:]))}, tcp
}
