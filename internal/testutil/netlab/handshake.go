package netlab

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	tcpSYN    = 0x02
	tcpSYNACK = 0x12
)

// synFrame builds the first segment of a connection.
func synFrame(from, to []byte, src, dst netip.AddrPort) []byte {
	addresses := append(src.Addr().AsSlice(), dst.Addr().AsSlice()...)
	tcp := []byte{12: 5 << 4, tcpSYN, 4, 19: 0}
	binary.BigEndian.PutUint16(tcp, src.Port())
	binary.BigEndian.PutUint16(tcp[2:], dst.Port())
	binary.BigEndian.PutUint16(tcp[16:], ^uint16(checksum(checksum(unix.IPPROTO_TCP+20, addresses), tcp)))
	if dst.Addr().Is6() {
		return slices.Concat(to, from, []byte{0x86, 0xdd, 0x60, 7: 20, unix.IPPROTO_TCP, 64}, addresses, tcp)
	}
	ip := append([]byte{0x45, 3: 40, 8: 64, unix.IPPROTO_TCP, 11: 0}, addresses...)
	binary.BigEndian.PutUint16(ip[10:], ^uint16(checksum(0, ip)))
	return slices.Concat(to, from, []byte{8, 0}, ip, tcp)
}

// filterSYNACK passes frames with the flags of a SYN-ACK at their offset in IPv4 or IPv6. Other frames go
// on to the instructions that follow.
var filterSYNACK = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 12, Size: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 2},
	bpf.LoadAbsolute{Off: 47, Size: 1},
	bpf.Jump{Skip: 2},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
	bpf.LoadAbsolute{Off: 67, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: tcpSYNACK, SkipTrue: 1},
	bpf.RetConstant{Val: packetBuf},
}

// parseSYNACK reads a SYN-ACK as its sender's claim of the source address.
func parseSYNACK(b []byte) (c claim, ok bool) {
	switch {
	case len(b) > 47 && binary.BigEndian.Uint16(b[12:]) == unix.ETH_P_IP && b[23] == unix.IPPROTO_TCP && b[47] == tcpSYNACK:
		c.addr, c.to = netip.AddrFrom4([4]byte(b[26:])), netip.AddrFrom4([4]byte(b[30:]))
	case len(b) > 67 && binary.BigEndian.Uint16(b[12:]) == unix.ETH_P_IPV6 && b[20] == unix.IPPROTO_TCP && b[67] == tcpSYNACK:
		c.addr, c.to = netip.AddrFrom16([16]byte(b[22:])), netip.AddrFrom16([16]byte(b[38:]))
	default:
		return c, false
	}
	c.op, c.mac = tcpSYNACK, [6]byte(b[6:])
	return c, true
}
