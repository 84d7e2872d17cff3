package tcpport

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// An Answer is what became of a knock. It reads well after "connections are".
type Answer string

// The answers to a knock.
const (
	Accepted Answer = "accepted"
	Refused  Answer = "refused" // by a reset or an ICMP error
	Dropped  Answer = "dropped"
)

// Knock sends a SYN and resets the connection in place of the handshake's last ACK, so the server's program
// sees nothing. The source is from, if this machine has that address. An error means that nothing was sent.
func Knock(from netip.Addr, to netip.AddrPort, timeout time.Duration) (Answer, error) {
	family, target := sockaddr(to)
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("open a socket: %w", err)
	}
	defer unix.Close(fd)
	delayACK := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
	resetAtClose := unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	if err := errors.Join(delayACK, resetAtClose); err != nil {
		return "", fmt.Errorf("set socket options: %w", err)
	}
	if from.IsValid() {
		_, source := sockaddr(netip.AddrPortFrom(from, 0))
		_ = unix.Bind(fd, source) // fails behind NAT or in the other family, and the kernel then chooses
	}
	if err := unix.Connect(fd, target); err != nil && err != unix.EINPROGRESS {
		return "", fmt.Errorf("connect: %w", err)
	}
	return await(fd, time.Now().Add(timeout))
}

func await(fd int, deadline time.Time) (Answer, error) {
	for {
		socket := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
		switch ready, err := unix.Poll(socket, int(max(time.Until(deadline).Milliseconds(), 0))); {
		case err == unix.EINTR:
		case err != nil:
			return "", fmt.Errorf("wait for the answer: %w", err)
		case ready == 0:
			return Dropped, nil
		case socket[0].Revents&unix.POLLERR != 0:
			return Refused, nil
		default:
			return Accepted, nil
		}
	}
}

func sockaddr(a netip.AddrPort) (family int, _ unix.Sockaddr) {
	if a.Addr().Is4() {
		return unix.AF_INET, &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return unix.AF_INET6, &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}

// Local reports whether this machine would answer a knock on an address itself.
func Local(ip netip.Addr) bool {
	routes, _ := netlink.RouteGet(ip.AsSlice()) // Knock reports a missing route
	return len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}
