package guard

import (
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// Verdicts. verdictPass hands the packet to the next program of the chain (TCX_NEXT in linux/bpf.h,
// TC_ACT_UNSPEC in linux/pkt_cls.h). TC_ACT_OK would end the chain and silently disable other
// software's programs.
const (
	verdictPass uint32 = 0xffffffff
	verdictDrop uint32 = 2
)

// socketDrop is the drop verdict of a socket filter, whose result is the number of bytes to keep.
// There, verdictPass keeps the whole packet.
const socketDrop uint32 = 0

// A direction is ingress or egress. Its value is its index in the drop counter.
type direction uint32

const (
	ingress direction = 0
	egress  direction = 1
	// byFences is the index at which the IP packets that fences drop are counted again.
	byFences = 2
)

func (d direction) String() string {
	if d == ingress {
		return "in"
	}
	return "out"
}

// Offsets in struct __sk_buff (linux/bpf.h).
const (
	skbProtocol    = 16
	skbVLANPresent = 20
	skbVLANTCI     = 24
	skbIfindex     = 40
)

// Stack offsets, relative to the frame pointer. Map keys must be aligned to 4 bytes.
const (
	stackKey     = -16 // address in the format of keyOf, 16 bytes
	stackIndex   = -20 // array index, 4 bytes
	stackScratch = -24 // header field just read, up to 4 bytes
	stackSPA     = -28 // ARP sender protocol address
	stackMAC     = -28 // MAC address, 6 bytes; it overwrites the two above
)

// maxTags is the number of in-band VLAN tags that the program skips. The kernel strips any number
// of tags with VLAN 0 (net/core/dev.c, check_vlan_id). A frame with more than maxTags of them is
// dropped, because no legitimate sender produces one.
const maxTags = 4

// Registers preserved across helper calls: the packet, the offset in it, and a value.
const (
	rSkb = asm.R6
	rOff = asm.R7
	rVal = asm.R8
)

// gate assembles one program. See DESIGN.md for the verdict table it implements.
type gate struct {
	maps *gateMaps
	dir  direction
	drop uint32 // the drop verdict of this program type
	// tunnel makes packet offsets count from the network header.
	tunnel bool
	// drainer is set in the programs that run while an address drains.
	drainer *drainer
	insns   asm.Instructions
	label   string // for the next instruction
}

func (g *gate) add(ins ...asm.Instruction) {
	for _, i := range ins {
		if g.label != "" {
			i = i.WithSymbol(g.label)
			g.label = ""
		}
		g.insns = append(g.insns, i)
	}
}

// at labels the next instruction.
func (g *gate) at(label string) {
	if g.label != "" {
		panic("guard: two labels on one instruction")
	}
	g.label = label
}

// load copies n bytes at packet offset rOff+off to the stack, and jumps to fail if the packet is
// too short. It uses bpf_skb_load_bytes, which unlike direct access also reads non-linear packets.
func (g *gate) load(off int32, stack int32, n int32, fail string) {
	g.add(
		asm.Mov.Reg(asm.R1, rSkb),
		asm.Mov.Reg(asm.R2, rOff),
		asm.Add.Imm(asm.R2, off),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Imm(asm.R3, stack),
		asm.Mov.Imm(asm.R4, n),
	)
	if g.tunnel {
		// This helper reads only the linear part. The headers of this node's replies are there.
		g.add(asm.Mov.Imm(asm.R5, unix.BPF_HDR_START_NET), asm.FnSkbLoadBytesRelative.Call())
	} else {
		g.add(asm.FnSkbLoadBytes.Call())
	}
	g.add(asm.JNE.Imm(asm.R0, 0, fail))
}

// load16 reads a big-endian number at rOff+off into rVal.
func (g *gate) load16(off int32, fail string) {
	g.load(off, stackScratch, 2, fail)
	g.add(
		asm.LoadMem(rVal, asm.RFP, stackScratch, asm.Half),
		asm.HostTo(asm.BE, rVal, asm.Half),
	)
}

// key4 builds the key ::ffff:a.b.c.d from the IPv4 address at rOff+off.
func (g *gate) key4(off int32) {
	g.add(
		asm.StoreImm(asm.RFP, stackKey, 0, asm.Word),
		asm.StoreImm(asm.RFP, stackKey+4, 0, asm.Word),
		asm.StoreImm(asm.RFP, stackKey+8, 0, asm.Half),
		asm.StoreImm(asm.RFP, stackKey+10, 0xffff, asm.Half),
	)
	g.load(off, stackKey+12, 4, "pass")
}

// key6 builds the key (see keyOf) of the IPv6 address at rOff+off on the packet's interface. It
// labels the following instruction next.
func (g *gate) key6(off int32, next string) {
	g.load(off, stackKey, 16, "pass")
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackKey, asm.Half),
		asm.HostTo(asm.BE, asm.R0, asm.Half),
		asm.And.Imm(asm.R0, 0xffc0),
		asm.JNE.Imm(asm.R0, 0xfe80, next),
		asm.LoadMem(asm.R0, rSkb, skbIfindex, asm.Word),
		asm.StoreMem(asm.RFP, stackKey+keyLink, asm.R0, asm.Word),
	)
	g.at(next)
}

// lookup leaves a pointer to the value in R0, or jumps to miss if there is none.
func (g *gate) lookup(m *ebpf.Map, stack int32, miss string) {
	g.add(
		asm.LoadMapPtr(asm.R1, m.FD()),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, stack),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, miss),
	)
}

// deadline drops the packet if the group at stackIndex has expired, and otherwise jumps to open. A
// missing slot counts as expired. The clock is read after the deadline, so a slow run errs towards
// dropping.
func (g *gate) deadline(open string) {
	g.lookup(g.maps.deadlines, stackIndex, "drop")
	g.add(
		asm.LoadMem(rVal, asm.R0, 0, asm.DWord),
		asm.FnKtimeGetBootNs.Call(),
		asm.JGE.Reg(asm.R0, rVal, "drop"),
		asm.Ja.Label(open),
	)
}

// check drops the packet if the address at stackKey is armed and its group has expired, and
// otherwise jumps to open. name makes the labels unique.
func (g *gate) check(name, open string) {
	g.armed(open)
	g.ifFenced(name, open, g.fencedClaim)
	g.deadline(open)
}

// armed leaves the group of the address at stackKey in R1 and at stackIndex, or jumps to miss.
func (g *gate) armed(miss string) {
	g.lookup(g.maps.vips, stackKey, miss)
	g.add(
		asm.LoadMem(asm.R1, asm.R0, 0, asm.Word),
		asm.StoreMem(asm.RFP, stackIndex, asm.R1, asm.Word),
	)
}

// tags moves rOff to the network header and loads the EtherType into rVal. A frame of a VLAN other
// than 0 passes, because it is filtered on its VLAN device. Priority tags (VLAN 0) are skipped,
// because the kernel answers such frames.
func (g *gate) tags() {
	g.add(
		asm.LoadMem(asm.R0, rSkb, skbVLANPresent, asm.Word),
		asm.JEq.Imm(asm.R0, 0, "inband"),
		asm.LoadMem(asm.R0, rSkb, skbVLANTCI, asm.Word),
		asm.And.Imm(asm.R0, 0xfff),
		asm.JNE.Imm(asm.R0, 0, "pass"),
	)
	g.at("inband")
	g.add(asm.Mov.Imm(rOff, 12))
	for i := range maxTags + 1 {
		tag := fmt.Sprintf("tag%d", i)
		g.load16(0, "pass")
		g.add(
			asm.JEq.Imm(rVal, unix.ETH_P_8021Q, tag),
			asm.JNE.Imm(rVal, unix.ETH_P_8021AD, "network"),
		)
		g.at(tag)
		if i == maxTags {
			g.add(asm.Ja.Label("drop"))
			break
		}
		g.load16(2, "pass")
		g.add(
			asm.And.Imm(rVal, 0xfff),
			asm.JNE.Imm(rVal, 0, "pass"),
			asm.Add.Imm(rOff, 4),
		)
	}
	g.at("network")
	g.add(asm.Add.Imm(rOff, 2))
}

// arp filters an ARP packet (RFC 826; sender address at offset 14, target at 24). An incoming
// announcement (sender = target) passes, because this node must learn the new owner.
func (g *gate) arp() {
	if g.dir == egress {
		g.key4(14)
		g.checkDraining("pass", "sender", g.fencedClaim, func() { g.requestAsSelf("sender") })
		return
	}
	g.load(14, stackSPA, 4, "pass")
	g.key4(24)
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackSPA, asm.Word),
		asm.LoadMem(asm.R1, asm.RFP, stackKey+12, asm.Word),
		asm.JEq.Reg(asm.R0, asm.R1, "pass"),
	)
	g.check("arp", "pass")
}

// ip4 checks the destination address on ingress and the source address on egress (RFC 791).
func (g *gate) ip4() {
	off := int32(16)
	if g.dir == egress {
		off = 12
		g.checkTag(familyIPv4)
	} else {
		g.tagTransit(familyIPv4)
	}
	g.key4(off)
	g.checkIP(familyIPv4, "pass")
}

// ip6 checks the address like ip4 (RFC 8200). It then checks the target, at offset 48, of an
// incoming neighbour solicitation or an outgoing neighbour advertisement (RFC 4861 4.3, 4.4). It
// does not look for ICMPv6 behind extension headers: the kernel's own advertisements have none, so
// the reply is dropped on egress.
func (g *gate) ip6() {
	off, ndType := int32(24), int32(135)
	if g.dir == egress {
		off, ndType = 8, 136
		g.checkTag(familyIPv6)
	} else {
		g.tagTransit(familyIPv6)
	}
	g.key6(off, "address")
	g.checkIP(familyIPv6, "nd")
	g.at("nd")
	g.load(6, stackScratch, 1, "pass")
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte),
		asm.JNE.Imm(asm.R0, unix.IPPROTO_ICMPV6, "pass"),
	)
	g.load(40, stackScratch, 1, "pass")
	g.add(
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte),
		asm.JNE.Imm(asm.R0, ndType, "pass"),
	)
	g.key6(48, "target")
	g.check("nd", "pass")
}

// count increments a drop counter. The caller labels the following instruction next.
func (g *gate) count(index direction, next string) {
	g.add(asm.StoreImm(asm.RFP, stackIndex, int64(index), asm.Word))
	g.lookup(g.maps.drops, stackIndex, next)
	g.add(
		asm.LoadMem(asm.R1, asm.R0, 0, asm.DWord),
		asm.Add.Imm(asm.R1, 1),
		asm.StoreMem(asm.R0, 0, asm.R1, asm.DWord),
	)
}

// end emits the code of the two verdicts.
func (g *gate) end() {
	g.at("drop")
	g.count(g.dir, "dropped")
	g.at("dropped")
	g.add(asm.Mov.Imm(asm.R0, int32(g.drop)), asm.Return())
	g.at("pass")
	g.add(asm.Mov.Imm(asm.R0, -1), asm.Return())
}

// filter emits the code that checks the addresses in a frame.
func (g *gate) filter() {
	// Without CAP_PERFMON, as in a container, the verifier rejects a program that passes
	// uninitialised stack to a helper, even if the helper only writes to it.
	for at := int16(stackSPA); at < 0; at += 4 {
		g.add(asm.StoreImm(asm.RFP, at, 0, asm.Word))
	}
	if g.tunnel {
		g.add(asm.Mov.Imm(rOff, 0), asm.LoadMem(rVal, rSkb, skbProtocol, asm.Word), asm.HostTo(asm.BE, rVal, asm.Half))
	} else {
		g.tags()
	}
	g.add(
		asm.JEq.Imm(rVal, unix.ETH_P_IP, "ip4"),
		asm.JEq.Imm(rVal, unix.ETH_P_IPV6, "ip6"),
		asm.JNE.Imm(rVal, unix.ETH_P_ARP, "pass"),
	)
	g.arp()
	g.at("ip4")
	g.ip4()
	g.at("ip6")
	g.ip6()
	g.at("fenced")
	g.count(byFences, "drop")
	g.end()
}

// gateProgram assembles the program of one direction.
func gateProgram(m *gateMaps, dir direction) asm.Instructions {
	g := &gate{maps: m, dir: dir, drop: verdictDrop}
	g.add(asm.Mov.Reg(rSkb, asm.R1))
	g.filter()
	return g.insns
}

// tunnelProgram is gateProgram for a device without Ethernet headers. Tunnels differ in what precedes
// the IP header, so the program asks the kernel for the protocol and the header's position.
func tunnelProgram(m *gateMaps, dir direction) asm.Instructions {
	g := &gate{maps: m, dir: dir, drop: verdictDrop, tunnel: true}
	g.add(asm.Mov.Reg(rSkb, asm.R1))
	g.filter()
	return g.insns
}

// vmacProgram assembles the egress program of a device that carries one group's virtual MAC
// address. After the group's deadline it drops every frame, because any frame (a router
// solicitation, an MLD report) moves the MAC address in the switches. Before the deadline it
// filters as usual, because another group's address may have been added to the device.
func vmacProgram(m *gateMaps, group uint32) asm.Instructions {
	g := &gate{maps: m, dir: egress, drop: verdictDrop}
	g.add(
		asm.Mov.Reg(rSkb, asm.R1),
		asm.StoreImm(asm.RFP, stackIndex, int64(group), asm.Word),
	)
	g.deadline("lease")
	g.at("lease")
	g.filter()
	return g.insns
}

// socketProgram assembles the filter of one group's socket. After the group's deadline, no packet
// reaches the socket.
func socketProgram(m *gateMaps, group uint32) asm.Instructions {
	g := &gate{maps: m, dir: ingress, drop: socketDrop}
	g.add(asm.StoreImm(asm.RFP, stackIndex, int64(group), asm.Word))
	g.deadline("pass")
	g.end()
	return g.insns
}

// programPrefix begins the name of every program.
const programPrefix = "raftvip_"

// A program is a loaded program that can be loaded a second time. A hook does not accept the same
// program twice, even briefly while it is moved to the head of the chain.
type program struct {
	*ebpf.Program
	id    ebpf.ProgramID
	name  string
	insns func() asm.Instructions
}

func newProgram(name string, insns func() asm.Instructions) (*program, error) {
	p, err := loadProgram(name, ebpf.SchedCLS, insns())
	if err != nil {
		return nil, err
	}
	info, err := p.Info()
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("program info: %w", err)
	}
	id, _ := info.ID() // every kernel since 4.13 has it
	return &program{p, id, name, insns}, nil
}

// loadCopy loads the program a second time.
func (p *program) loadCopy() (*ebpf.Program, error) {
	return loadProgram(p.name, ebpf.SchedCLS, p.insns())
}

// loadProgram loads a program into the kernel. The licence need not be the GPL, because no helper
// used here requires it.
func loadProgram(name string, of ebpf.ProgramType, insns asm.Instructions) (*ebpf.Program, error) {
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name:         name,
		Type:         of,
		Instructions: insns,
		License:      "Apache-2.0",
	})
	if err != nil {
		return nil, fmt.Errorf("bpf: load program %s: %w", name, err)
	}
	return p, nil
}
