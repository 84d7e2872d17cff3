package guard

import (
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// Further stack offsets of a draining program.
const (
	stackTuple   = -64 // struct bpf_sock_tuple, as of an incoming segment; padded with zeros
	stackNow     = -72 // the clock, 8 bytes
	stackNetwork = -80 // rOff of the network header, 8 bytes
	stackSender  = -88 // the frame's source MAC address, 6 bytes
	stackSYN     = -92 // not 0 if the segment has the SYN flag, 4 bytes
	tupleSize    = 36
)

const (
	rEntry        = asm.R9 // the address's drainEntry
	skbPacketType = 4      // offset in struct __sk_buff
	sockState     = 72     // offset in struct bpf_sock
	loopbackIndex = 1
	tcpFlags      = 13 // offset in the TCP header
	tcpSYN        = 0x02
	tcpRST        = 0x04
)

// A family has the layout of an IP header.
type family struct {
	name string
	// size is the length of an address. The destination follows the source.
	size                  int32
	source, protocol, ttl int32 // offsets
	// icmp and tooBig are the protocol and the type of the error that path MTU discovery needs.
	icmp, tooBig int32
}

var (
	familyIPv4 = family{name: "4", size: 4, source: 12, protocol: 9, ttl: 8, icmp: unix.IPPROTO_ICMP, tooBig: 3}
	familyIPv6 = family{name: "6", size: 16, source: 8, protocol: 6, ttl: 7, icmp: unix.IPPROTO_ICMPV6, tooBig: 2}
)

// label makes a label unique in a program that has the same code for both families.
func (f family) label(name string) string { return name + f.name }

// drainProgram assembles the gate of one direction with the exceptions for draining addresses.
func drainProgram(d *drainer, dir direction) asm.Instructions {
	g := &gate{maps: d.gate, dir: dir, drop: verdictDrop, drainer: d}
	g.add(asm.Mov.Reg(rSkb, asm.R1), asm.Mov.Imm(asm.R0, 0))
	for at := int16(stackSYN &^ 7); at < stackSPA; at += 8 {
		g.add(asm.StoreMem(asm.RFP, at, asm.R0, asm.DWord)) // see filter
	}
	g.filter()
	return g.insns
}

// checkDraining is check for a packet that draining may exempt. exempt emits code that gives a verdict
// or jumps to the label plain. The ordinary gate has only a tail call in its place, which falls through
// while nothing drains. fenced is the judge of ifFenced.
func (g *gate) checkDraining(open, plain string, fenced, exempt func()) {
	g.armed(open)
	g.ifFenced(plain, open, fenced)
	switch {
	case g.tunnel:
	case g.drainer == nil:
		g.add(
			asm.Mov.Reg(asm.R1, rSkb),
			asm.LoadMapPtr(asm.R2, g.maps.detours.FD()),
			asm.Mov.Imm(asm.R3, int32(g.dir)),
			asm.FnTailCall.Call(),
		)
	default:
		g.add(asm.StoreMem(asm.RFP, stackNetwork, rOff, asm.DWord))
		g.lookup(g.drainer.entries, stackKey, plain)
		g.add(asm.Mov.Reg(rEntry, asm.R0))
		exempt()
		g.at(plain)
		g.rewind()
	}
	g.deadline(open)
}

// checkIP is checkDraining for the address of an IP packet.
func (g *gate) checkIP(f family, open string) {
	plain := f.label("plain")
	g.checkDraining(open, plain, func() { g.fencedIP(f, open) }, func() {
		g.finishLocally(f)
		if g.dir == egress {
			g.finishOut(f, plain)
			return
		}
		g.connection(f, plain)
		g.ifLeased(f.label("owner"))
		g.finishIn(f)
		g.at(f.label("owner"))
		g.ownerIn(f)
		g.relays(f)
	})
}

// finishLocally passes the packets of this machine's own programs while it finishes connections. The address is
// still local, so they cannot reach the owner.
func (g *gate) finishLocally(f family) {
	other := f.label("notLocal")
	g.add(asm.LoadMem(asm.R0, rSkb, skbIfindex, asm.Word), asm.JNE.Imm(asm.R0, loopbackIndex, other))
	g.ifLeased(other)
	g.ifPast(entryFinishUntil, other)
	g.add(asm.Ja.Label("pass"))
	g.at(other)
}

// ownerIn judges an incoming segment under a lease.
func (g *gate) ownerIn(f family) {
	g.ifPast(entryRelayUntil, "pass")
	g.add(asm.LoadMem(asm.R0, asm.RFP, stackSYN, asm.Word), asm.JEq.Imm(asm.R0, 0, f.label("established")))
	// With SYN cookies or NAT, no socket will show that the connection began here.
	g.add(asm.LoadMapPtr(asm.R1, g.drainer.begun.FD()))
	g.point(asm.R2, asm.RFP, stackTuple)
	g.point(asm.R3, rEntry, entryPeriod)
	g.add(asm.Mov.Imm(asm.R4, unix.BPF_ANY), asm.FnMapUpdateElem.Call(), asm.Ja.Label("pass"))
	g.at(f.label("established"))
	g.unlessRelayable("pass")
	g.passIfSocket(f, f.label("older"))
	g.passIfBegun(f.label("predecessor"))
}

// passIfBegun passes a segment whose connection is remembered in this period, and otherwise jumps.
func (g *gate) passIfBegun(otherwise string) {
	g.lookup(g.drainer.begun, stackTuple, otherwise)
	g.add(
		asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord),
		asm.LoadMem(asm.R1, rEntry, entryPeriod, asm.DWord),
		asm.JEq.Reg(asm.R0, asm.R1, "pass"),
		asm.Ja.Label(otherwise),
	)
}

// finishIn judges an incoming segment without a lease. A frame from the successor never returns there.
func (g *gate) finishIn(f family) {
	g.ifPast(entryFinishUntil, "drop")
	g.add(asm.LoadMem(asm.R0, asm.RFP, stackSYN, asm.Word), asm.JEq.Imm(asm.R0, 0, f.label("finishing")))
	g.unlessRelayable("drop")
	g.unlessFrom(entrySuccessor, f.label("successor"))
	g.add(asm.Ja.Label("drop"))
	g.at(f.label("finishing"))
	g.unlessRelayable("pass")
	g.passIfSocket(f, f.label("socketless"))
	// During a move back, the successor still finishes too, and would reset this node's translated connections.
	g.passIfBegun(f.label("unknown"))
	g.at(f.label("unknown"))
	g.unlessFrom(entrySuccessor, f.label("successor"))
	g.ifPast(entryRelayUntil, "pass")
	g.unlessFrom(entryPredecessor, f.label("predecessor"))
	g.add(asm.Ja.Label("pass"))
}

// finishOut lets a node without a lease send resets, or all segments other than SYNs, and find its IPv6 neighbours.
func (g *gate) finishOut(f family, plain string) {
	g.ifLeased(plain)
	g.ifPast(entryResetUntil, "drop")
	g.transport(f, "drop")
	if f == familyIPv6 {
		g.add(asm.JNE.Imm(rVal, f.icmp, "segment"))
		g.solicitAsSelf()
		g.at("segment")
	}
	g.add(asm.JNE.Imm(rVal, unix.IPPROTO_TCP, "drop"))
	g.load8(tcpFlags, "drop")
	g.add(asm.JSet.Imm(asm.R0, tcpSYN, "drop"), asm.JSet.Imm(asm.R0, tcpRST, "pass"))
	g.ifPast(entryFinishUntil, "drop")
	g.add(asm.Ja.Label("pass"))
}

// requestAsSelf replaces the sender of an ARP request. The kernel asks with the source of the packet
// that waits, which would claim the virtual address.
func (g *gate) requestAsSelf(plain string) {
	g.ifLeased(plain)
	g.ifPast(entryResetUntil, "drop")
	g.load16(6, "drop")
	g.add(asm.JNE.Imm(rVal, 1, "drop"))
	g.load(24, stackScratch, 4, "drop")
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Word),
		asm.LoadMem(asm.R1, asm.RFP, stackKey+12, asm.Word),
		asm.JEq.Reg(asm.R0, asm.R1, "drop"), // an announcement
	)
	g.store(14, rEntry, entrySource+12, 4, 0)
	g.add(asm.Ja.Label("pass"))
}

// solicitAsSelf is requestAsSelf for the ICMPv6 message at rOff.
func (g *gate) solicitAsSelf() {
	g.load8(0, "drop")
	g.add(asm.JNE.Imm(asm.R0, 135, "drop"))
	g.point(asm.R1, asm.RFP, stackKey)
	g.point(asm.R3, rEntry, entrySource)
	g.add(asm.Mov.Imm(asm.R2, 16), asm.Mov.Imm(asm.R4, 16), asm.Mov.Imm(asm.R5, 0), asm.FnCsumDiff.Call())
	g.add(asm.Mov.Reg(asm.R1, rSkb), asm.Mov.Imm(asm.R3, 0), asm.Mov.Reg(asm.R4, asm.R0), asm.Mov.Imm(asm.R5, unix.BPF_F_PSEUDO_HDR))
	g.point(asm.R2, rOff, 2)
	g.add(asm.FnL4CsumReplace.Call(), asm.JNE.Imm(asm.R0, 0, "drop"))
	g.rewind()
	g.store(familyIPv6.source, rEntry, entrySource, 16, 0)
	g.add(asm.Ja.Label("pass"))
}

// connection fills stackTuple, stackSYN and stackSender for a TCP segment, or for an ICMP error that
// quotes one. It jumps to other for any other packet.
func (g *gate) connection(f family, other string) {
	ports := stackTuple + 2*f.size
	g.load(f.source, stackTuple, 2*f.size, other)
	g.transport(f, other)
	g.add(asm.JEq.Imm(rVal, unix.IPPROTO_TCP, f.label("tcp")), asm.JNE.Imm(rVal, f.icmp, other))
	g.load8(0, other)
	g.add(asm.JNE.Imm(asm.R0, f.tooBig, other), asm.Add.Imm(rOff, 8))
	g.load(f.source+f.size, stackTuple, f.size, other) // the quoted segment went the other way
	g.transport(f, other)
	g.add(asm.JNE.Imm(rVal, unix.IPPROTO_TCP, other))
	g.load(2, ports, 2, other)
	g.load(0, ports+2, 2, other)
	g.add(asm.Ja.Label(f.label("tuple")))
	g.at(f.label("tcp"))
	g.load(0, ports, 4, other)
	g.load8(tcpFlags, other)
	g.add(asm.And.Imm(asm.R0, tcpSYN), asm.StoreMem(asm.RFP, stackSYN, asm.R0, asm.Word))
	g.at(f.label("tuple"))
	// No connection has port 0. Probes of the link use it, so that they are not relayed.
	g.add(asm.LoadMem(asm.R0, asm.RFP, int16(ports), asm.Half), asm.JEq.Imm(asm.R0, 0, other), asm.Mov.Imm(rOff, 0))
	g.load(6, stackSender, 6, other)
	g.rewind()
}

// transport moves rOff past the IP header and loads the protocol into rVal. It jumps to other for a
// fragment, because all fragments of a packet must reach the same node.
func (g *gate) transport(f family, other string) {
	if f == familyIPv4 {
		g.load16(6, other)
		g.add(asm.JSet.Imm(rVal, 0x3fff, other))
	}
	g.load8(f.protocol, other)
	g.add(asm.Mov.Reg(rVal, asm.R0))
	if f == familyIPv6 {
		g.add(asm.Add.Imm(rOff, 40))
		return
	}
	g.load8(0, other)
	g.add(asm.And.Imm(asm.R0, 0xf), asm.LSh.Imm(asm.R0, 2), asm.Add.Reg(rOff, asm.R0))
}

// passIfSocket passes a segment whose connection has a socket here, and labels the following
// instruction next. TIME-WAIT does not count: the client may have used the port again on the other node.
func (g *gate) passIfSocket(f family, next string) {
	g.add(asm.Mov.Reg(asm.R1, rSkb))
	g.point(asm.R2, asm.RFP, stackTuple)
	g.add(
		asm.Mov.Imm(asm.R3, 2*f.size+4),
		asm.Mov.Imm(asm.R4, unix.BPF_F_CURRENT_NETNS),
		asm.Mov.Imm(asm.R5, 0),
		asm.FnSkcLookupTcp.Call(),
		asm.JEq.Imm(asm.R0, 0, next),
		asm.LoadMem(rVal, asm.R0, sockState, asm.Word),
		asm.Mov.Reg(asm.R1, asm.R0),
		asm.FnSkRelease.Call(),
		asm.JEq.Imm(rVal, unix.BPF_TCP_LISTEN, next),
		asm.JNE.Imm(rVal, unix.BPF_TCP_TIME_WAIT, "pass"),
	)
	g.at(next)
}

// relays emits the code that sends the frame to the predecessor or the successor. It counts as a hop,
// so that no state of the nodes can keep a frame circling.
func (g *gate) relays(f family) {
	route := func(label string, entry int32) {
		g.at(f.label(label))
		g.add(asm.Mov.Imm(rOff, 0))
		g.store(0, rEntry, entry, 12, 0)
	}
	route("predecessor", entryPredecessor)
	g.add(asm.Ja.Label(f.label("hop")))
	route("successor", entrySuccessor)
	g.at(f.label("hop"))
	g.rewind()
	// Checksums work on 16-bit words, so the whole word with the TTL is replaced.
	word, ttl := f.ttl&^1, int16(stackScratch+f.ttl&1)
	g.load(word, stackScratch, 2, "drop")
	g.add(
		asm.LoadMem(asm.R3, asm.RFP, stackScratch, asm.Half),
		asm.LoadMem(asm.R0, asm.RFP, ttl, asm.Byte),
		asm.JLE.Imm(asm.R0, 1, "drop"),
		asm.Sub.Imm(asm.R0, 1),
		asm.StoreMem(asm.RFP, ttl, asm.R0, asm.Byte),
	)
	if f == familyIPv4 {
		g.add(asm.Mov.Reg(asm.R1, rSkb), asm.LoadMem(asm.R4, asm.RFP, stackScratch, asm.Half), asm.Mov.Imm(asm.R5, 2))
		g.point(asm.R2, rOff, 10)
		g.add(asm.FnL3CsumReplace.Call(), asm.JNE.Imm(asm.R0, 0, "drop"))
		g.store(word, asm.RFP, stackScratch, 2, 0)
	} else {
		g.store(word, asm.RFP, stackScratch, 2, unix.BPF_F_RECOMPUTE_CSUM)
	}
	g.add(asm.LoadMem(asm.R1, rEntry, entryLink, asm.DWord), asm.Mov.Imm(asm.R2, 0), asm.FnRedirect.Call(), asm.Return())
}

// ifLeased jumps if the group at stackIndex has a lease. It leaves the time at stackNow.
func (g *gate) ifLeased(to string) {
	g.lookup(g.maps.deadlines, stackIndex, "drop")
	g.add(
		asm.LoadMem(rVal, asm.R0, 0, asm.DWord),
		asm.FnKtimeGetBootNs.Call(),
		asm.StoreMem(asm.RFP, stackNow, asm.R0, asm.DWord),
		asm.JLT.Reg(asm.R0, rVal, to),
	)
}

// ifPast jumps if a deadline of the entry has passed.
func (g *gate) ifPast(deadline int16, to string) {
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackNow, asm.DWord),
		asm.LoadMem(asm.R1, rEntry, deadline, asm.DWord),
		asm.JGE.Reg(asm.R0, asm.R1, to),
	)
}

// unlessRelayable jumps for a frame that this node has sent to itself, or that is not addressed to
// this interface. A frame for a virtual MAC address is judged again on the interface that has it.
func (g *gate) unlessRelayable(to string) {
	g.add(
		asm.LoadMem(asm.R0, rSkb, skbPacketType, asm.Word),
		asm.JNE.Imm(asm.R0, unix.PACKET_HOST, to),
		asm.LoadMem(asm.R0, rSkb, skbIfindex, asm.Word),
		asm.JEq.Imm(asm.R0, loopbackIndex, to),
	)
}

// unlessFrom jumps unless the frame comes from a peer of the entry.
func (g *gate) unlessFrom(peer int16, to string) {
	for at := int16(0); at < 6; at += 2 {
		g.add(
			asm.LoadMem(asm.R0, asm.RFP, stackSender+at, asm.Half),
			asm.LoadMem(asm.R1, rEntry, peer+at, asm.Half),
			asm.JNE.Reg(asm.R0, asm.R1, to),
		)
	}
}

// rewind moves rOff back to the network header.
func (g *gate) rewind() { g.add(asm.LoadMem(rOff, asm.RFP, stackNetwork, asm.DWord)) }

// point sets dst to base+off.
func (g *gate) point(dst, base asm.Register, off int32) {
	g.add(asm.Mov.Reg(dst, base), asm.Add.Imm(dst, off))
}

// load8 reads the byte at rOff+off into R0.
func (g *gate) load8(off int32, fail string) {
	g.load(off, stackScratch, 1, fail)
	g.add(asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte))
}

// store copies n bytes from base+from into the packet at rOff+off, or drops the packet.
func (g *gate) store(off int32, base asm.Register, from, n, flags int32) {
	g.add(asm.Mov.Reg(asm.R1, rSkb))
	g.point(asm.R2, rOff, off)
	g.point(asm.R3, base, from)
	g.add(asm.Mov.Imm(asm.R4, n), asm.Mov.Imm(asm.R5, flags), asm.FnSkbStoreBytes.Call(), asm.JNE.Imm(asm.R0, 0, "drop"))
}
