package tcpconn

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	flagRST = 0x04
	flagACK = 0x10
	tcpSize = 20
)

// tickleBuffer lets thousands of segments wait for neighbours that are not resolved yet.
const tickleBuffer = 8 << 20

// Tickle sends each flow's peer an ACK with the sequence number seq. If that is outside its window, the
// peer replies with the right numbers (RFC 9293 3.10.7.4), and a kernel without the connection resets
// it. A live connection is not harmed. Tickle never blocks. It tries every flow and returns the first error.
func Tickle(flows []Flow, seq uint32) (first error) {
	for len(flows) > 0 {
		n := slices.IndexFunc(flows, func(f Flow) bool { return f.Local.Addr() != flows[0].Local.Addr() })
		if n < 0 {
			n = len(flows)
		}
		if err := tickleFrom(flows[0].Local.Addr(), flows[:n], seq); err != nil && first == nil {
			first = fmt.Errorf("send tickle ACKs from %v: %w", flows[0].Local.Addr(), err)
		}
		flows = flows[n:]
	}
	return first
}

func tickleFrom(local netip.Addr, flows []Flow, seq uint32) (first error) {
	family := unix.AF_INET6
	if local.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, tickleBuffer) // refused in a user namespace
	// Routing rules see the bound address, not the one in the header.
	if err := unix.Bind(fd, sockaddr(local)); err != nil {
		return err
	}
	for _, f := range flows {
		first = cmp.Or(first, unix.Sendto(fd, segment(f, seq, flagACK), 0, sockaddr(f.Remote.Addr())))
	}
	return first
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
	binary.BigEndian.PutUint16(tcp[16:], checksum(slices.Concat(addresses, []byte{0, unix.IPPROTO_TCP, 0, tcpSize}, tcp)))
	if f.Local.Addr().Is6() {
		return slices.Concat([]byte{6 << 4, 5: tcpSize, unix.IPPROTO_TCP, ttl}, addresses, tcp)
	}
	ip := append([]byte{0x45, 3: 20 + tcpSize, 8: ttl, unix.IPPROTO_TCP, 11: 0}, addresses...)
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	return append(ip, tcp...)
}

// checksum is the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
