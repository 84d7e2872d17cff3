package tcpconn

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/inetsum"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
	tcpSize = 20
)

// tickleBuffer lets thousands of segments wait for neighbours that are not resolved yet.
const tickleBuffer = 8 << 20

// Tickle sends each flow's peer a segment that is outside its window. The peer replies with the right
// numbers (RFC 9293 3.10.7.4), and a kernel without the connection resets it. A live connection is not
// harmed. Tickle never waits for the network. It tries every flow and returns the first error.
//
// Each round has another sequence number, in case one lies in a peer's window. Even rounds send a SYN-ACK,
// which Linux's NAT passes without checking its numbers. Odd ones send an ACK, for filters that refuse that.
func Tickle(flows []Flow, round int) (first error) {
	out, flags := sender{}, byte(flagACK)
	defer out.close()
	if round%2 == 0 {
		flags |= flagSYN
	}
	var pace wait.Pacer
	for _, f := range flows {
		pace.Rest()
		if err := out.send(f, uint32(round)<<30, flags, true); err != nil && first == nil {
			first = fmt.Errorf("send tickle ACKs from %v: %w", f.Local.Addr(), err)
		}
	}
	return first
}

// A sender has raw sockets, by the address that they are bound to.
type sender map[netip.Addr]int

// send sends an empty segment. own means that its source is an address of this machine.
func (s sender) send(f Flow, seq uint32, flags byte, own bool) error {
	from := f.Local.Addr()
	if !own {
		from = netip.PrefixFrom(from, 0).Masked().Addr()
	}
	fd, open := s[from]
	if !open {
		var err error
		if fd, err = unix.Socket(int(familyOf(from)), unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW); err != nil {
			return err
		}
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, tickleBuffer) // refused in a user namespace
		// Routing rules see the bound address, not the one in the header.
		if err := unix.Bind(fd, sockaddr(from)); err != nil {
			unix.Close(fd)
			return err
		}
		s[from] = fd
	}
	return unix.Sendto(fd, segment(f, seq, flags), 0, sockaddr(f.Remote.Addr()))
}

func (s sender) close() {
	for _, fd := range s {
		unix.Close(fd)
	}
}

func familyOf(a netip.Addr) uint8 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func sockaddr(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}

// segment returns an IP packet with an empty TCP segment from f.Local to f.Remote.
func segment(f Flow, seq uint32, flags byte) []byte {
	const ttl, window = 64, 1024
	addresses := append(f.Local.Addr().AsSlice(), f.Remote.Addr().AsSlice()...)
	tcp := make([]byte, tcpSize)
	binary.BigEndian.PutUint16(tcp[0:], f.Local.Port())
	binary.BigEndian.PutUint16(tcp[2:], f.Remote.Port())
	binary.BigEndian.PutUint32(tcp[4:], seq)
	tcp[12], tcp[13] = tcpSize/4<<4, flags
	binary.BigEndian.PutUint16(tcp[14:], window)
	binary.BigEndian.PutUint16(tcp[16:], inetsum.Of(slices.Concat(addresses, []byte{0, unix.IPPROTO_TCP, 0, tcpSize}, tcp)))
	if f.Local.Addr().Is6() {
		return slices.Concat([]byte{6 << 4, 5: tcpSize, unix.IPPROTO_TCP, ttl}, addresses, tcp)
	}
	ip := append([]byte{0x45, 3: 20 + tcpSize, 8: ttl, unix.IPPROTO_TCP, 11: 0}, addresses...)
	binary.BigEndian.PutUint16(ip[10:], inetsum.Of(ip))
	return append(ip, tcp...)
}
