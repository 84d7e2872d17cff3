package guard

import "github.com/cilium/ebpf/asm"

// Offsets in struct __sk_buff (linux/bpf.h).
const (
	skbIngressIfindex = 36
	skbTCIndex        = 44
)

// ifFenced emits the code for an address whose entry, in R1, is a fence. On other links the packet jumps
// to open. On the fence's link, judge emits code that ends with a jump. name makes the labels unique.
func (g *gate) ifFenced(name, open string, judge func()) {
	armed := "armed " + name
	g.add(
		asm.JLE.Imm(asm.R1, int32(fenceLink), armed),
		asm.Mov.Reg(rVal, asm.R1),
		asm.And.Imm(asm.R1, int32(fenceLink)),
		asm.LoadMem(asm.R0, rSkb, skbIfindex, asm.Word),
		asm.JNE.Reg(asm.R0, asm.R1, open),
	)
	g.passGuests("own " + name)
	judge()
	g.at(armed)
}

// fencedClaim judges ARP and neighbour discovery. Questions pass, because a pair's probes must be heard.
func (g *gate) fencedClaim() {
	g.add(asm.Ja.Label([]string{ingress: "pass", egress: "drop"}[g.dir]))
}

// fencedIP judges an IP packet. On a link that forwards, a packet for the address is tagged (see
// checkTag), and one from the address may leave if it came in by the same link or with that source.
func (g *gate) fencedIP(f family, open string) {
	g.ifAdmitted(f, open)
	g.add(asm.And.Imm(rVal, int32(fenceRouting)), asm.JEq.Imm(rVal, 0, "fenced"))
	if g.dir == ingress {
		g.add(asm.Mov.Imm(asm.R0, g.maps.tag), asm.StoreMem(rSkb, skbTCIndex, asm.R0, asm.Word))
	} else {
		g.add(
			asm.LoadMem(asm.R0, rSkb, skbTCIndex, asm.Word),
			asm.JEq.Imm(asm.R0, g.maps.tag|transitBit, open),
			asm.LoadMem(asm.R0, rSkb, skbIfindex, asm.Word),
			asm.LoadMem(asm.R1, rSkb, skbIngressIfindex, asm.Word),
			asm.JNE.Reg(asm.R0, asm.R1, "fenced"),
		)
	}
	g.add(asm.Ja.Label(open))
}

// transitBit turns the guard's tag into that of tagTransit.
const transitBit = 0x1000

// tagTransit marks an incoming packet from a fenced address as another machine's. Unlike the index of
// the incoming link, the tag survives when conntrack has an IPv6 packet fragmented again.
func (g *gate) tagTransit(f family) {
	next := f.label("destination")
	if f == familyIPv4 {
		g.key4(f.source)
	} else {
		g.key6(f.source, "source")
	}
	g.armed(next)
	g.add(
		asm.And.Imm(asm.R1, int32(fenceRouting)),
		asm.JEq.Imm(asm.R1, 0, next),
		asm.Mov.Imm(asm.R0, g.maps.tag|transitBit),
		asm.StoreMem(rSkb, skbTCIndex, asm.R0, asm.Word),
	)
	g.at(next)
}

// checkTag drops an outgoing packet that came in for a fenced address and has another destination now.
// It removes the tag, which would otherwise cross a veth pair.
func (g *gate) checkTag(f family) {
	untagged := f.label("untagged")
	g.add(asm.LoadMem(asm.R0, rSkb, skbTCIndex, asm.Word), asm.JNE.Imm(asm.R0, g.maps.tag, untagged))
	if f == familyIPv4 {
		g.key4(f.source + f.size)
	} else {
		g.key6(f.source+f.size, "tagged")
	}
	g.lookup(g.maps.vips, stackKey, "fenced")
	g.add(asm.Mov.Imm(asm.R0, 0), asm.StoreMem(rSkb, skbTCIndex, asm.R0, asm.Word))
	g.at(untagged)
}
