package port

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/port/internal/datagram"
)

// Datagrams opens an authenticated UDP path to the peer. It succeeds at most once for a connection,
// and the caller closes the path when the connection ends.
//
// The UDP socket has the same two addresses and ports as the TCP connection. The peers therefore
// negotiate nothing, and the kernel delivers no datagram from any other sender.
func (c *Conn) Datagrams() (beat.Conn, error) {
	secure, isTLS := c.Conn.(*tls.Conn)
	if !isTLS || c.keysExported.Swap(true) {
		return nil, errors.ErrUnsupported
	}
	socket, err := c.port.socketBeside(secure.NetConn())
	if err != nil {
		return nil, err
	}
	state := secure.ConnectionState()
	path, err := datagram.New(socket, &state, c.at != "")
	if err != nil {
		return nil, err
	}
	return throttledPath{path, c}, nil
}

// A simulatedStream is a connection of a simulated network that has datagrams too.
type simulatedStream interface {
	DatagramSocket() net.Conn
}

// socketBeside opens a UDP socket with the addresses of a TCP connection.
func (p *Port) socketBeside(stream net.Conn) (net.Conn, error) {
	if simulated, ok := stream.(simulatedStream); ok {
		return simulated.DatagramSocket(), nil
	}
	local, isTCP := stream.LocalAddr().(*net.TCPAddr)
	if !isTCP || socketOf(stream) == nil {
		return nil, errors.ErrUnsupported
	}
	if err := outlastSilence(socketOf(stream)); err != nil {
		return nil, err
	}
	dialer := net.Dialer{LocalAddr: (*net.UDPAddr)(local), Control: sharePort}
	socket, err := dialer.Dial("udp", stream.RemoteAddr().String())
	if err != nil {
		return nil, err
	}
	p.prioritize(socket, true)
	socket = directly(socket)
	failBlockedWrites(socket)
	return socket, nil
}

// longestSilence is about the most that TCP_USER_TIMEOUT accepts.
const longestSilence = 24 * 24 * time.Hour

// outlastSilence keeps the kernel from ending a silent TCP connection, because its
// datagrams would end with it. The sender of beats has its own timeouts. Closing the socket then
// discards its data, which the kernel would otherwise retransmit for just as long.
func outlastSilence(socket syscall.RawConn) error {
	var err error
	closed := socket.Control(func(fd uintptr) {
		err = errors.Join(
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(longestSilence.Milliseconds())),
			unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
	})
	return cmp.Or(closed, err)
}

// A throttledPath applies the rate limit of a shared port. Only authentic datagrams count, or a
// forger could use up the limit of the members.
type throttledPath struct {
	beat.Conn
	stream *Conn
}

func (t throttledPath) Receive() ([]byte, error) {
	message, err := t.Conn.Receive()
	t.stream.wait(len(message) + throttleRead)
	return message, err
}

// sharePort lets the sockets for all peers, and that of raftvip doctor, have the same local port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	var err error
	closed := socket.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	return cmp.Or(closed, err)
}
