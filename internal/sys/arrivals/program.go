package arrivals

import (
	"encoding/binary"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// maxEntries is how many links and destinations a Filter uses. The kernel limits the length of a program.
const maxEntries = 64

// A family has the layout of an IP header (RFC 791, RFC 8200).
type family struct {
	etherType, icmp               uint32
	protocol, source, destination uint32
	// headerLength loads that into X.
	headerLength bpf.Instruction
}

var (
	ipv4 = family{unix.ETH_P_IP, unix.IPPROTO_ICMP, 9, 12, 16, bpf.LoadMemShift{}}
	ipv6 = family{unix.ETH_P_IPV6, unix.IPPROTO_ICMPV6, 6, 8, 24, bpf.LoadConstant{Dst: bpf.RegX, Val: 40}}
)

// The offset of the flags in a TCP header, and some of them (RFC 9293).
const (
	tcpFlags       = 13
	tcpRST, synACK = 0x04, 0x12
)

var accept, reject = bpf.RetConstant{Val: 1}, bpf.RetConstant{}

func (f Filter) program() []bpf.Instruction {
	direction := uint32(unix.PACKET_HOST)
	if f.Answers {
		direction = unix.PACKET_OUTGOING
	}
	p := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Val: direction, SkipTrue: 1},
		reject,
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
	}
	links := f.Links[:min(len(f.Links), maxEntries)]
	for i, index := range links {
		p = append(p, bpf.JumpIf{Val: uint32(index), SkipTrue: uint8(len(links) - i)})
	}
	p = append(p, reject)
	for _, in := range []family{ipv4, ipv6} {
		tests := append(f.tests(in), reject)
		p = append(p, bpf.LoadExtension{Num: bpf.ExtProto}, bpf.JumpIf{Val: in.etherType, SkipTrue: 1}, bpf.Jump{Skip: uint32(len(tests))})
		p = append(p, tests...)
	}
	return append(p, reject)
}

// tests accepts the wanted packets of one family.
func (f Filter) tests(in family) (p []bpf.Instruction) {
	noICMP := []bpf.Instruction{bpf.LoadAbsolute{Off: in.protocol, Size: 1}, bpf.JumpIf{Val: in.icmp, SkipFalse: 1}, reject}
	offset := in.destination
	switch {
	case len(f.To) == 0 && f.Answers:
		return in.ifTCP(synACK, accept)
	case len(f.To) == 0:
		return append(noICMP, accept)
	case f.Answers:
		p, offset = slices.Concat(noICMP, in.ifTCP(tcpRST, reject)), in.source
	}
	for _, a := range f.To[:min(len(f.To), maxEntries)] {
		if a.Is4() == (in == ipv4) {
			p = append(p, ifEqual(offset, a.AsSlice())...)
		}
	}
	return p
}

// ifTCP gives a TCP segment that has all the flags the verdict.
func (in family) ifTCP(flags uint32, verdict bpf.Instruction) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: in.protocol, Size: 1},
		bpf.JumpIf{Val: unix.IPPROTO_TCP, SkipFalse: 5},
		in.headerLength,
		bpf.LoadIndirect{Off: tcpFlags, Size: 1},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: flags},
		bpf.JumpIf{Val: flags, SkipFalse: 1},
		verdict,
	}
}

// ifEqual accepts a packet that has the bytes at an offset.
func ifEqual(offset uint32, want []byte) (p []bpf.Instruction) {
	for at := 0; at < len(want); at += 4 {
		wordsLeft := (len(want)-at)/4 - 1
		p = append(p, bpf.LoadAbsolute{Off: offset + uint32(at), Size: 4},
			bpf.JumpIf{Val: binary.BigEndian.Uint32(want[at:]), SkipFalse: uint8(2*wordsLeft + 1)})
	}
	return append(p, accept)
}
