package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// maxSegment keeps the packets between nodes within 1280 bytes, the smallest MTU of IPv6. On a path
// that drops larger packets without ICMP, as many tunnels do, the TLS handshake would never end.
// The listener's limit applies to both directions of a connection.
const maxSegment = 1280 - 40 - 20

// Listen opens a node's port.
func Listen(address string) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		closed := c.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, maxSegment)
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
