package port

import (
	"context"
	"net"
	"syscall"

	"github.com/raftvip/raftvip/internal/sys/qos"
)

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

// prioritize lets the packets of a connection pass the clients' traffic on a full link, or undoes
// that for a peer that is not a member.
func (p *Port) prioritize(conn net.Conn, member bool) {
	var err error
	switch socket := socketOf(conn); {
	case socket == nil:
	case member:
		err = qos.Raise(socket, p.DSCP)
	default:
		err = qos.Reset(socket)
	}
	if err != nil {
		p.log.Debug("cannot give a connection priority", "peer", conn.RemoteAddr().String(), "error", err)
	}
}

// prioritizeListener gives the SYN-ACK priority, as dialWithPriority does the SYN. On a full link,
// an ordinary handshake takes longer than a dial may.
func (p *Port) prioritizeListener() {
	ln := p.ln
	if branch, ok := ln.(*ClusterListener); ok {
		ln = branch.shared.ln
	}
	listener, ok := ln.(syscall.Conn)
	if !ok {
		return
	}
	socket, err := listener.SyscallConn()
	if err == nil {
		err = qos.Raise(socket, p.DSCP)
	}
	if err != nil {
		p.log.Debug("cannot give a connection priority", "error", err)
	}
}

func (p *Port) dialWithPriority(ctx context.Context, network, address string) (net.Conn, error) {
	return qos.Dialer(p.DSCP, nil).DialContext(ctx, network, address)
}
