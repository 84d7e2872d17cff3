package doctor

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"time"
)

// Times of a probe. Everybody begins when asked, so that the first packets of one
// node may be too early for another: those are sent when all listen.
const (
	// ProbeLasts is how long a node listens.
	ProbeLasts = 2400 * time.Millisecond
	probeFirst = 600 * time.Millisecond
	probeEvery = 400 * time.Millisecond
)

// ProbePort is the UDP port of multicast probes.
const ProbePort = 7355

// maxProbe bounds the size of a packet that fills the MTU: loopback has 64 KiB.
const maxProbe = 16384

// pathMTUs are the packet sizes that narrow down a path's MTU: those of common tunnels and clouds.
var pathMTUs = []int{576, 1000, 1200, 1280, 1300, 1350, 1380, 1400, 1420, 1440, 1450, 1460, 1476, 1492, 1500}

// A Plan is one node's part in a probe.
type Plan struct {
	// Session tells this probe's packets from all others: 16 hexadecimal digits.
	Session string
	// Self is this node's number in the session, Nodes how many there are.
	Self, Nodes int
	// Local is the node's own address and port, where unicast probes arrive.
	Local netip.AddrPort
	// Peers are where the other nodes are, by number. A node whose address is not
	// known is left out.
	Peers map[int]netip.AddrPort
	// Interfaces are those to send to the groups on.
	Interfaces []Interface
}

// Probed is what one node did and saw.
type Probed struct {
	Sent   []Sent   `json:"sent"`
	Seen   []Seen   `json:"seen"`
	Unable []Unable `json:"unable,omitempty"`
}

// Sent is one probe in all its rounds.
type Sent struct {
	Kind Kind `json:"kind"`
	Six  bool `json:"six,omitempty"`
	// Interface is where it went to a group, To the number of the node that it went to.
	Interface string `json:"interface,omitempty"`
	To        int    `json:"to"`
	// Size is that of the IP packet in bytes.
	Size int `json:"size"`
	// Rounds are those that were sent, Error is why others were not.
	Rounds RoundSet `json:"rounds"`
	Error  string   `json:"error,omitempty"`
}

// Seen is what arrived of one probe.
type Seen struct {
	Kind          Kind     `json:"kind"`
	Six           bool     `json:"six,omitempty"`
	From          int      `json:"from"`
	FromInterface string   `json:"from_interface"`
	Interface     string   `json:"interface"`
	Rounds        RoundSet `json:"rounds"`
	// Largest is the size of the largest IP packet.
	Largest int `json:"largest,omitempty"`
}

// Unable says that a node cannot take part in probes of one kind.
type Unable struct {
	Kind Kind `json:"kind"`
	Six  bool `json:"six,omitempty"`
	// Interface is the one that it is about, or "" for all.
	Interface string `json:"interface,omitempty"`
	Why       string `json:"why"`
}

// A RoundSet is a set of rounds: bit n is round n.
type RoundSet uint8

func (s RoundSet) count() int { return bits.OnesCount8(uint8(s)) }

// lossy reports whether a round is missing between two that arrived: the first ones may
// have been too early, and the last too late.
func (s RoundSet) lossy() bool {
	v := uint8(s)
	return v != 0 && bits.Len8(v)-bits.TrailingZeros8(v) != bits.OnesCount8(v)
}

// maxEntries bounds what a node reports of a probe: one entry for each kind, family,
// sender, and pair of interfaces.
const maxEntries = 4096

// Validate rejects what no node would see in a session of so many nodes.
func (p Probed) Validate(nodes int) error {
	if len(p.Sent) > maxEntries || len(p.Seen) > maxEntries || len(p.Unable) > maxTexts {
		return fmt.Errorf("%d probes sent, %d seen: must be at most %d", len(p.Sent), len(p.Seen), maxEntries)
	}
	t := texts{}
	for _, s := range p.Sent {
		if s.Kind == 0 || s.Kind >= kinds || s.To < 0 || s.To >= nodes || s.Rounds >= 1<<Rounds {
			return fmt.Errorf("invalid probe: kind %d to node %d, rounds %#x", s.Kind, s.To, s.Rounds)
		}
		if s.Interface != "" && CheckInterfaceName(s.Interface) != nil {
			return CheckInterfaceName(s.Interface)
		}
		if s.Error != "" {
			t.add(s.Error)
		}
	}
	for _, s := range p.Seen {
		if s.Kind == 0 || s.Kind >= kinds || s.From < 0 || s.From >= nodes || s.Rounds >= 1<<Rounds {
			return fmt.Errorf("invalid probe: kind %d from node %d, rounds %#x", s.Kind, s.From, s.Rounds)
		}
		for _, name := range []string{s.FromInterface, s.Interface} {
			if err := CheckInterfaceName(name); err != nil {
				return err
			}
		}
	}
	for _, u := range p.Unable {
		t.add(u.Why)
		if u.Interface != "" && CheckInterfaceName(u.Interface) != nil {
			return CheckInterfaceName(u.Interface)
		}
	}
	return t.err
}

// sent returns what was sent of a kind on an interface, or to a node.
func (p Probed) sent(kind Kind, six bool, iface string, to int) (Sent, bool) {
	i := slices.IndexFunc(p.Sent, func(s Sent) bool {
		if s.Kind != kind || s.Six != six {
			return false
		}
		if kind.multicast() {
			return s.Interface == iface
		}
		return s.To == to
	})
	if i < 0 {
		return Sent{}, false
	}
	return p.Sent[i], true
}

// seen returns the rounds of a kind that arrived from a node; empty names of
// interfaces mean any.
func (p Probed) seen(kind Kind, six bool, from int, fromInterface, iface string) RoundSet {
	var all RoundSet
	for _, s := range p.Seen {
		if s.Kind == kind && s.Six == six && s.From == from &&
			(fromInterface == "" || s.FromInterface == fromInterface) && (iface == "" || s.Interface == iface) {
			all |= s.Rounds
		}
	}
	return all
}

// largest returns the size of the largest packet that arrived from a node.
func (p Probed) largest(from int) (size int) {
	for _, s := range p.Seen {
		if s.From == from {
			size = max(size, s.Largest)
		}
	}
	return size
}

// unable returns why a node cannot take part in a kind, or "".
func (p Probed) unable(kind Kind, six bool, iface string) string {
	for _, u := range p.Unable {
		if u.Kind == kind && u.Six == six && (u.Interface == "" || u.Interface == iface) {
			return u.Why
		}
	}
	return ""
}

func (k Kind) multicast() bool { return k == MulticastUDP || k == MulticastVRRP }

// The groups of VRRP (RFC 9568 5.1.1.2, 5.1.2.2) and its protocol number (5.1.1.4).
var (
	group4 = netip.MustParseAddr("224.0.0.18")
	group6 = netip.MustParseAddr("ff02::12")
)

const protocolVRRP = 112

// A Kind is a way in which a probe travels.
type Kind uint8

// Kinds of probes. The zero value is invalid.
const (
	_ Kind = iota
	MulticastUDP
	MulticastVRRP
	UnicastUDP
	// UnicastFull is UDP that fills the MTU of the sender's interface and must not be
	// fragmented.
	UnicastFull
	UnicastVRRP
	kinds
)

// Rounds is how often each probe is sent, numbered from 0.
const Rounds = 3

// A datagram is one probe on the wire, the same in UDP and in protocol 112:
//
//	byte  0     0xff: VRRP version 15, type 15, which every router discards
//	byte  1     0: a VRID that no virtual router has
//	bytes 2-7   0
//	bytes 8-11  "rvdr"
//	bytes 12-19 session
//	byte  20    kind
//	byte  21    number of the sender in the session
//	byte  22    round
//	byte  23    length of the interface's name
//	bytes 24-38 the sender's interface, filled with 0
//	byte  39    0
//
// and zeros up to the wanted size.
type datagram struct {
	session   [8]byte
	kind      Kind
	from      int
	round     int
	iface     string
	totalSize int // of what is encoded; 0 is datagramSize
}

const (
	datagramSize = 40
	notVRRP      = 0xff
)

var datagramMagic = [4]byte{'r', 'v', 'd', 'r'}

func (d datagram) encode() []byte {
	b := make([]byte, max(datagramSize, d.totalSize))
	b[0] = notVRRP
	copy(b[8:], datagramMagic[:])
	copy(b[12:], d.session[:])
	b[20], b[21], b[22], b[23] = byte(d.kind), byte(d.from), byte(d.round), byte(len(d.iface))
	copy(b[24:24+maxInterfaceName], d.iface)
	return b
}

var errNotOurs = errors.New("not a probe of raftvip")

// parseDatagram reads a probe. Whoever can reach the port can send one.
func parseDatagram(b []byte) (datagram, error) {
	if len(b) < datagramSize || b[0] != notVRRP || b[1] != 0 || [4]byte(b[8:12]) != datagramMagic ||
		binary.BigEndian.Uint32(b[2:]) != 0 || b[6] != 0 || b[7] != 0 {
		return datagram{}, errNotOurs
	}
	d := datagram{session: [8]byte(b[12:20]), kind: Kind(b[20]), from: int(b[21]), round: int(b[22]), totalSize: len(b)}
	if d.kind == 0 || d.kind >= kinds || d.from >= MaxNodes || d.round >= Rounds || b[23] > maxInterfaceName {
		return datagram{}, fmt.Errorf("%w: kind %d, sender %d, round %d", errNotOurs, d.kind, d.from, d.round)
	}
	d.iface = string(b[24 : 24+int(b[23])])
	if err := CheckInterfaceName(d.iface); err != nil {
		return datagram{}, fmt.Errorf("%w: %w", errNotOurs, err)
	}
	return d, nil
}

// parseSession reads the text of a session: 16 hexadecimal digits.
func parseSession(text string) (s [8]byte, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(s) {
		return s, fmt.Errorf("session %.40q: must be %d hexadecimal digits", text, 2*len(s))
	}
	return [8]byte(b), nil
}

// groupOf returns VRRP's multicast group of a family.
func groupOf(six bool) netip.Addr {
	if six {
		return group6
	}
	return group4
}
