package lan

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"math"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
)

const (
	// advertEtherType is IEEE 802's first local experimental EtherType. A socket for it sees no
	// other traffic, so it can stay open on a busy owner.
	advertEtherType = 0x88b5
	// advertPort is BFD's echo port (RFC 5881 4), which routers expect to send back to its link.
	advertPort = 3785
	// sourcePort differs from it, because some switches drop packets with equal ports as an attack.
	sourcePort = 53785
	// advertHops lets one router forward an advertisement.
	advertHops       = 2
	protoUDP, udpLen = 17, 8

	advertMagic              = "RVP1"
	headLen, postLen, tagLen = len(advertMagic) + 2 + 2*8, 9, 16
)

// A stance is what a node does about one group.
type stance uint8

const (
	unknown stance = iota // no recent advertisement lists the group
	idle                  // it has no lease, and will not take one
	ready                 // it has no lease, and could take one
	taking                // it takes a lease unless a probe is answered
	serving               // it has a lease
)

// A post is a node's entry for one group.
type post struct {
	stance stance
	// missing counts the addresses that the node cannot serve.
	missing, priority int
}

type flags uint8

const (
	// fromLower marks the node with the lower ID. It tells a reflected frame from the peer's advertisement.
	fromLower flags = 1 << iota
	wantsReply
	// overdue means that the sender misses the heartbeats, or stands in.
	overdue
	// connected means that the gateway has answered the sender's last question, justAnswered that it
	// has within a timeout, and cutOff that it has failed to for a timeout.
	connected
	justAnswered
	cutOff
	stopping
	// named means that a second tag follows, which names the pair. Older versions ignore both.
	named
)

func (f flags) has(g flags) bool { return f&g != 0 }

func flagIf(on bool, f flags) flags {
	if on {
		return f
	}
	return 0
}

// An advert is what a node tells its peer on the LAN. ../DESIGN.md has the format.
type advert struct {
	flags
	// seq counts from a random number in each process. ack is the peer's newest seq.
	seq, ack uint64
	posts    map[uint32]post // by keyOf
}

func keyOf(group string) uint32 { return crc32.ChecksumIEEE([]byte(group)) }

func tagOf(key, body []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(body)
	return mac.Sum(nil)[:tagLen]
}

// pairTagOf tells a pair from others that have the same secret. nodes are the IDs of its nodes.
func pairTagOf(key, body []byte, nodes [2]string) []byte {
	return tagOf(key, append([]byte(nodes[0]+" "+nodes[1]+" "), body...))
}

// tagsOf returns what follows the body of an advertisement with these flags.
func (f flags) tagsOf(key, body []byte, nodes [2]string) []byte {
	if !f.has(named) {
		return tagOf(key, body)
	}
	return slices.Concat(tagOf(key, body), pairTagOf(key, body, nodes))
}

func (a advert) seal(key []byte, nodes [2]string) []byte {
	b := append([]byte(advertMagic), byte(a.flags), byte(len(a.posts)))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, a.seq), a.ack)
	for group, p := range a.posts {
		b = append(binary.BigEndian.AppendUint32(b, group), byte(p.stance))
		for _, n := range []int{p.missing, p.priority} {
			b = binary.BigEndian.AppendUint16(b, uint16(min(max(n, 0), math.MaxUint16)))
		}
	}
	return append(b, a.tagsOf(key, b, nodes)...)
}

// openAdvert reads an advertisement that one of the keys has sealed, unless it names another pair. Padding may follow it.
func openAdvert(b []byte, keys [][]byte, nodes [2]string) (advert, bool) {
	if len(b) < headLen || string(b[:len(advertMagic)]) != advertMagic {
		return advert{}, false
	}
	end := headLen + int(b[5])*postLen
	sealed := func(key []byte) bool {
		tags := flags(b[4]).tagsOf(key, b[:end], nodes)
		return len(b) >= end+len(tags) && hmac.Equal(tags, b[end:end+len(tags)])
	}
	if len(b) < end || !slices.ContainsFunc(keys, sealed) {
		return advert{}, false
	}
	a := advert{flags: flags(b[4]), seq: binary.BigEndian.Uint64(b[6:]), ack: binary.BigEndian.Uint64(b[14:]), posts: map[uint32]post{}}
	for p := range slices.Chunk(b[headLen:end], postLen) {
		a.posts[binary.BigEndian.Uint32(p)] = post{min(stance(p[4]), serving), int(binary.BigEndian.Uint16(p[5:])), int(binary.BigEndian.Uint16(p[7:]))}
	}
	return a, true
}

func etherFrame(to, from net.HardwareAddr, etherType ethernet.EtherType, payload ...[]byte) []byte {
	return slices.Concat(to, from, binary.BigEndian.AppendUint16(nil, uint16(etherType)), slices.Concat(payload...))
}

// routedFrame returns the frame with which a router forwards an advertisement to dst.
func routedFrame(router, from net.HardwareAddr, src, dst netip.Addr, payload []byte) []byte {
	be := binary.BigEndian
	size, addrs := uint16(udpLen+len(payload)), slices.Concat(src.AsSlice(), dst.AsSlice())
	udp := append(be.AppendUint16(be.AppendUint16(be.AppendUint16(nil, sourcePort), advertPort), size), 0, 0)
	udp = append(udp, payload...)
	be.PutUint16(udp[6:], checksum(slices.Concat(addrs, be.AppendUint16([]byte{0, protoUDP}, size), udp)))
	if src.Is6() {
		ip := append(be.AppendUint16([]byte{ipv6.Version << 4, 0, 0, 0}, size), protoUDP, advertHops)
		return etherFrame(router, from, ethernet.EtherTypeIPv6, ip, addrs, udp)
	}
	ip := be.AppendUint16([]byte{ipv4.Version<<4 | ipv4.HeaderLen/4, 0}, ipv4.HeaderLen+size)
	ip = append(append(ip, 0, 0, byte(ipv4.DontFragment)<<5, 0, advertHops, protoUDP, 0, 0), addrs...)
	be.PutUint16(ip[10:], checksum(ip))
	return etherFrame(router, from, ethernet.EtherTypeIPv4, ip, udp)
}

// checksum is that of RFC 1071. It is never 0, which UDP reads as "none".
func checksum(b []byte) uint16 {
	var sum uint32
	for i, octet := range b {
		sum += uint32(octet) << (8 * (1 - i%2))
	}
	return math.MaxUint16 - uint16(sum%math.MaxUint16)
}

// payloadOf returns where a frame of this kind has its advertisement. The tag rejects anything else.
func payloadOf(frame []byte, kind Kind) []byte {
	start := neighbor.EtherLen
	switch kind {
	case Routed4:
		start += ipv4.HeaderLen + udpLen
	case Routed6:
		start += ipv6.HeaderLen + udpLen
	}
	return frame[min(start, len(frame)):]
}
