// Package tcpconn lists and aborts the kernel's TCP connections, and sends segments that belong to no socket.
package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A Flow identifies a TCP connection. Its addresses are unmapped and have no zone.
type Flow struct{ Local, Remote netip.AddrPort }

// A Conn is a connection that this machine serves.
type Conn struct {
	Flow
	// Opening is true until the handshake is complete.
	Opening bool

	family uint8    // of the socket; 0 if that is not in this namespace
	id     [48]byte // struct inet_diag_sockid
	nat    *translation
}

// The layout of struct inet_diag_msg (sock_diag(7)).
const (
	diagState = 1
	diagID    = 4
	diagInode = 68
	diagSize  = 72
)

// liveStates are the states in which a peer may wait for this machine.
const liveStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 |
	1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING

// request builds a struct inet_diag_req_v2.
func request(kind, flags int, c Conn) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	req.AddRawData(append(binary.NativeEndian.AppendUint32([]byte{c.family, unix.IPPROTO_TCP, 0, 0}, liveStates), c.id[:]...))
	return req
}

// Sockets returns the connections of all TCP sockets in the network namespace.
func Sockets() ([]Conn, error) {
	var all collector
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		req := request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, Conn{family: family})
		if err := all.dump(req, unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, parseSocket); err != nil {
			return nil, fmt.Errorf("list TCP sockets: %w", err)
		}
	}
	return all.conns(), nil
}

// parseSocket leaves out a socket that its program has closed and whose data has all been acknowledged.
func parseSocket(m []byte) (c Conn, ok bool) {
	if len(m) < diagSize || m[diagState] == unix.BPF_TCP_FIN_WAIT2 && binary.NativeEndian.Uint32(m[diagInode:]) == 0 {
		return c, false
	}
	c = Conn{Opening: m[diagState] == unix.BPF_TCP_SYN_RECV, family: m[0], id: [48]byte(m[diagID:])}
	end := func(port, addr []byte) netip.AddrPort {
		ip := netip.AddrFrom16([16]byte(addr)).Unmap()
		if c.family == unix.AF_INET {
			ip = netip.AddrFrom4([4]byte(addr))
		}
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
	}
	c.Local, c.Remote = end(c.id[0:], c.id[4:]), end(c.id[2:], c.id[20:])
	return c, true
}

// ErrNoDestroy means that the kernel cannot abort other programs' sockets.
var ErrNoDestroy = errors.New("the kernel was built without CONFIG_INET_DIAG_DESTROY")

// destroy resets sockets, like "ss -K", and returns those that it did not get to. The kernel compares each
// socket's cookie, so a newer connection with the same ports is safe.
func destroy(conns []Conn) (left []Conn, _ error) {
	kernel, err := openRequester(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return conns, fmt.Errorf("abort TCP sockets: %w", err)
	}
	defer kernel.close()
	for i, c := range conns {
		switch err := kernel.do(request(unix.SOCK_DESTROY, unix.NLM_F_ACK, c)); {
		case err == nil, errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE):
		case !errors.Is(err, unix.EOPNOTSUPP):
			return conns[i:], fmt.Errorf("abort the TCP socket of %v: %w", c.Remote, err)
		case !CanAbort(): // otherwise the socket has reached TIME-WAIT, which older kernels refuse
			return conns[i:], ErrNoDestroy
		}
	}
	return nil, nil
}

// CanAbort reports whether the kernel supports Abort. It asks for a socket that cannot exist.
func CanAbort() bool {
	_, err := request(unix.SOCK_DESTROY, unix.NLM_F_ACK, Conn{family: unix.AF_INET}).Execute(unix.NETLINK_SOCK_DIAG, 0)
	return !errors.Is(err, unix.EOPNOTSUPP)
}
