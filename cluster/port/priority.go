package port

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// Socket priorities. The default queues send both before ordinary traffic. priorityControl needs
// CAP_NET_ADMIN, which a witness lacks.
const priorityControl, priorityInteractive = 7, 6

// socketOf returns the socket below a connection, or nil on a simulated network.
func socketOf(conn net.Conn) syscall.RawConn {
	switch c := conn.(type) {
	case *direct:
		return c.raw
	case *replayConn:
		return socketOf(c.Conn)
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// prioritize lets the packets of a connection pass the clients' traffic on a full link.
func (p *Port) prioritize(conn net.Conn) {
	socket := socketOf(conn)
	if socket == nil {
		return
	}
	level, class := syscall.IPPROTO_IPV6, syscall.IPV6_TCLASS
	if peer, ok := conn.RemoteAddr().(interface{ AddrPort() netip.AddrPort }); ok && peer.AddrPort().Addr().Unmap().Is4() {
		level, class = syscall.IPPROTO_IP, syscall.IP_TOS
	}
	var marked, raised error
	closed := socket.Control(func(fd uintptr) {
		marked = syscall.SetsockoptInt(int(fd), level, class, p.DSCP<<2) // first, because IP_TOS resets the priority
		if syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PRIORITY, priorityControl) != nil {
			raised = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PRIORITY, priorityInteractive)
		}
	})
	if err := errors.Join(closed, marked, raised); err != nil {
		p.log.Debug("cannot give a connection priority", "peer", conn.RemoteAddr().String(), "error", err)
	}
}
