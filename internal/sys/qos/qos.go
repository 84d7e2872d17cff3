// Package qos sets the DSCP and the queueing priority of sockets.
package qos

import (
	"cmp"
	"context"
	"errors"
	"net"
	"syscall"
)

const (
	// NetworkControl is the DSCP CS6, which VRRP uses too.
	NetworkControl = 48
	// MaxDSCP is the largest DSCP.
	MaxDSCP = 63
)

// Socket priorities. The default queues send both before ordinary traffic. priorityControl needs
// CAP_NET_ADMIN, which a witness lacks.
const priorityControl, priorityInteractive = 7, 6

// Raise lets the packets of an IP socket pass ordinary traffic on a full link.
func Raise(socket syscall.RawConn, dscp int) error {
	if set(socket, dscp, priorityControl) == nil {
		return nil
	}
	return set(socket, dscp, priorityInteractive)
}

// Dialer returns a dialer whose sockets are raised before their first packet. next, if not nil, is
// a further net.Dialer.ControlContext.
func Dialer(dscp int, next func(context.Context, string, string, syscall.RawConn) error) *net.Dialer {
	return &net.Dialer{ControlContext: func(ctx context.Context, network, address string, socket syscall.RawConn) error {
		_ = Raise(socket, dscp) // a connection without priority is better than none
		if next == nil {
			return nil
		}
		return next(ctx, network, address, socket)
	}}
}

// Reset undoes Raise, which a connection inherits from its listener.
func Reset(socket syscall.RawConn) error { return set(socket, 0, 0) }

func set(socket syscall.RawConn, dscp, priority int) error {
	var err error
	closed := socket.Control(func(raw uintptr) {
		fd := int(raw)
		var family int
		if family, err = syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_DOMAIN); family == syscall.AF_INET6 {
			err = syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_TCLASS, dscp<<2)
		}
		// An IPv6 socket may carry IPv4 too. IP_TOS comes first, because it resets the priority.
		err = errors.Join(err,
			syscall.SetsockoptInt(fd, syscall.IPPROTO_IP, syscall.IP_TOS, dscp<<2),
			syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_PRIORITY, priority))
	})
	return cmp.Or(closed, err)
}
