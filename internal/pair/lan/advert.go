package lan

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
)

const (
	advertMagic               = "RVP1"
	headLen, entryLen, tagLen = len(advertMagic) + 2 + 2*8, 9, 16
)

// A groupState is what a node does about one group.
type groupState uint8

const (
	unknown groupState = iota // no recent advertisement lists the group
	idle                      // it has no lease, and will not take one
	ready                     // it has no lease, and could take one
	taking                    // it takes a lease unless a probe is answered
	serving                   // it has a lease
)

// An entry is the part of an advertisement about one group.
type entry struct {
	state groupState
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
	// named is always set. Without it, 1.1.0 would not check the second tag, which names the pair.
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
	entries  map[uint32]entry // by keyOf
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

// tagsOf returns what follows the body of an advertisement.
func tagsOf(key, body []byte, nodes [2]string) []byte {
	return slices.Concat(tagOf(key, body), pairTagOf(key, body, nodes))
}

func (a advert) seal(key []byte, nodes [2]string) []byte {
	b := append([]byte(advertMagic), byte(a.flags), byte(len(a.entries)))
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, a.seq), a.ack)
	for group, p := range a.entries {
		b = append(binary.BigEndian.AppendUint32(b, group), byte(p.state))
		for _, n := range []int{p.missing, p.priority} {
			b = binary.BigEndian.AppendUint16(b, uint16(min(max(n, 0), math.MaxUint16)))
		}
	}
	return append(b, tagsOf(key, b, nodes)...)
}

// openAdvert reads an advertisement that one of the keys has sealed, unless it names another pair. Padding may follow it.
func openAdvert(b []byte, keys [][]byte, nodes [2]string) (advert, bool) {
	if len(b) < headLen || string(b[:len(advertMagic)]) != advertMagic {
		return advert{}, false
	}
	end := headLen + int(b[5])*entryLen
	sealed := func(key []byte) bool {
		tags := tagsOf(key, b[:end], nodes)
		return len(b) >= end+len(tags) && hmac.Equal(tags, b[end:end+len(tags)])
	}
	if len(b) < end || !slices.ContainsFunc(keys, sealed) {
		return advert{}, false
	}
	a := advert{flags: flags(b[4]), seq: binary.BigEndian.Uint64(b[6:]), ack: binary.BigEndian.Uint64(b[14:]), entries: map[uint32]entry{}}
	for p := range slices.Chunk(b[headLen:end], entryLen) {
		a.entries[binary.BigEndian.Uint32(p)] = entry{min(groupState(p[4]), serving), int(binary.BigEndian.Uint16(p[5:])), int(binary.BigEndian.Uint16(p[7:]))}
	}
	return a, true
}
