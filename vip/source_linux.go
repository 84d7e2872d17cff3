package vip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Control is for net.Dialer.ControlContext. It binds the socket to the source address that the
// kernel would choose, or to one of the node's own if that is virtual. It always binds, because the
// kernel would otherwise choose again on connect, when the addresses may have changed.
func (s Source) Control(_ context.Context, _, address string, c syscall.RawConn) error {
	dst, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil // not IP
	}
	from, err := kernelSource(dst)
	if err != nil {
		// A routing rule may give TCP a route that UDP lacks.
		if s.Preferred.IsValid() && !s.Virtual(s.Preferred) && bind(c, s.Preferred, dst) == nil {
			return nil
		}
		return err
	}
	if s.Virtual(from) {
		if from, err = s.insteadOf(from, dst.Addr().Unmap()); err != nil {
			return err
		}
	}
	if err := bind(c, from, dst); err != nil {
		return fmt.Errorf("send from %s: %w", from, err)
	}
	return nil
}

// insteadOf is choose among the addresses that the machine has now.
func (s Source) insteadOf(chosen, dst netip.Addr) (netip.Addr, error) {
	host, err := OpenHost()
	if err != nil {
		return netip.Addr{}, err
	}
	defer host.Close()
	links, err := host.Links()
	if err != nil {
		return netip.Addr{}, err
	}
	return s.choose(chosen, dst, links)
}

// kernelSource returns the source address that the kernel would use for dst, without sending
// anything. It returns the error of the system call, such as ENETUNREACH.
func kernelSource(dst netip.AddrPort) (netip.Addr, error) {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(dst))
	if err != nil {
		return netip.Addr{}, cmp.Or(errors.Unwrap(err), err)
	}
	defer func() { _ = conn.Close() }()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone(""), nil
}

// bind binds the socket to an address; the port is chosen when it connects, so that
// connections to different peers may share one.
func bind(c syscall.RawConn, own netip.Addr, dst netip.AddrPort) error {
	local, err := sockaddr(own, dst.Addr().Zone())
	if err != nil {
		return err
	}
	closed := c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
		err = unix.Bind(int(fd), local)
	})
	return cmp.Or(closed, err)
}

// sockaddr is ip without a port. A zone is the name or the index of an interface (RFC 4007, 11.2).
func sockaddr(ip netip.Addr, zone string) (unix.Sockaddr, error) {
	if ip.Is4() {
		return &unix.SockaddrInet4{Addr: ip.As4()}, nil
	}
	index, err := strconv.Atoi(cmp.Or(zone, "0"))
	if err != nil {
		ifi, err := net.InterfaceByName(zone)
		if err != nil {
			return nil, err
		}
		index = ifi.Index
	}
	return &unix.SockaddrInet6{Addr: ip.As16(), ZoneId: uint32(index)}, nil
}
