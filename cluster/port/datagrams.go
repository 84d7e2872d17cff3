package port

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"syscall"

	"github.com/raftvip/raftvip/cluster/beat"
	"github.com/raftvip/raftvip/cluster/port/internal/datagram"
)

// Datagrams opens an authenticated UDP path to the peer. It succeeds at most once for a connection,
// and the caller closes the path when the connection ends.
//
// The UDP socket has the same two addresses and ports as the TCP connection. The peers therefore
// negotiate nothing, and the kernel delivers no datagram from any other sender.
func (c *Conn) Datagrams() (beat.Conn, error) {
	secure, isTLS := c.Conn.(*tls.Conn)
	local, isTCP := c.LocalAddr().(*net.TCPAddr)
	if !isTLS || !isTCP || socketOf(secure.NetConn()) == nil || c.keysExported.Swap(true) {
		return nil, errors.ErrUnsupported
	}
	dialer := net.Dialer{LocalAddr: (*net.UDPAddr)(local), Control: sharePort}
	socket, err := dialer.Dial("udp", c.RemoteAddr().String())
	if err != nil {
		return nil, err
	}
	c.port.prioritize(socket)
	socket = directly(socket)
	failBlockedWrites(socket)
	state := secure.ConnectionState()
	throttled := &Conn{Conn: socket, port: c.port}
	path, err := datagram.New(throttled, &state, c.at != "")
	if err != nil {
		return nil, err
	}
	return path, nil
}

// sharePort lets the sockets for all peers, and that of raftvip doctor, have the same local port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	var err error
	closed := socket.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	return cmp.Or(closed, err)
}
