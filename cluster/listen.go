package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
)

// maxSegment keeps the packets between nodes within 1280 bytes, the smallest MTU of IPv6. On a path
// that drops larger packets without ICMP, as many tunnels do, the TLS handshake would never end.
// The listener's limit applies to both directions of a connection.
const maxSegment = 1280 - 40 - 20

// Listen opens a node's port.
func Listen(address string) (net.Listener, error) { return listen(address, false) }

// listenAsMember opens the port of a node that has so many peers. A node of a pair can serve without
// its peer, so it does not wait for its own address: a cable to a machine that is off may have none.
func listenAsMember(address string, peers int, log *slog.Logger) (net.Listener, error) {
	ln, err := Listen(address)
	if peers != 1 || !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return ln, err
	}
	log.Warn("no interface has the listen address; the peer cannot reach this node until one has", "address", address,
		"hint", "start the peer or repair the link; if the address is wrong, correct listen in the raft block and restart raftvip")
	return listen(address, true)
}

func listen(address string, absent bool) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		closed := c.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, maxSegment)
			if absent && err == nil { // the option also applies to an IPv6 socket
				err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1)
			}
		})
		return cmp.Or(closed, err)
	}}
	config.SetMultipathTCP(false) // older kernels refuse the option on such a socket
	ln, err := config.Listen(context.Background(), "tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, &PortInUseError{Address: address, Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", address, err)
	}
	return ln, nil
}
