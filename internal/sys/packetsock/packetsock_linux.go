// Package packetsock opens the packet sockets with which raftvip sends and receives Ethernet frames.
package packetsock

import (
	"errors"
	"fmt"
	"net"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Open returns a socket on the link with that index, or on all links for 0. It receives the frames
// of an EtherType that pass the filter, or none for EtherType 0. An empty filter passes everything.
func Open(link, etherType int, filter ...bpf.Instruction) (*packet.Conn, error) {
	program, err := bpf.Assemble(filter)
	if err != nil {
		return nil, fmt.Errorf("assemble the filter of a packet socket: %w", err)
	}
	conn, err := packet.Listen(&net.Interface{Index: link}, packet.Raw, etherType, &packet.Config{Filter: program})
	if errors.Is(err, unix.EPERM) {
		return nil, fmt.Errorf("open packet socket: %w (CAP_NET_RAW is needed)", err)
	} else if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	return conn, nil
}

// SetOption sets an integer option of the socket.
func SetOption(conn *packet.Conn, level, option, value int) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, value) })
	return errors.Join(closed, err)
}
