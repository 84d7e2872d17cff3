package guard

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// maxMACs limits the interfaces of a namespace. Unused entries cost only a bucket.
const maxMACs = 16384

// A serviceKey has the layout of stackIndex and stackKey.
type serviceKey struct {
	Port uint32
	Addr [16]byte
}

const (
	// portless is the port of ICMP and fragments in a serviceKey.
	portless = 1 << 16
	// fragmentOffset masks that field in the IPv4 header.
	fragmentOffset = 0x1fff
)

func (e exemptions) serviceKeys() map[serviceKey]bool {
	keys := map[serviceKey]bool{}
	for s := range e.services {
		keys[serviceKey{uint32(s.Port()), keyOf(s.Addr())}] = true
		keys[serviceKey{portless, keyOf(s.Addr())}] = true
	}
	return keys
}

func (b *bpfBackend) exempt(e exemptions) error {
	if e.equal(b.exempted) && !b.exemptFailed {
		return nil
	}
	err := errors.Join(
		replaceKeys(b.maps.macs, b.exempted.ownMACs, e.ownMACs, b.exemptFailed),
		replaceKeys(b.maps.services, b.exempted.serviceKeys(), e.serviceKeys(), b.exemptFailed))
	if err != nil {
		b.exemptFailed = true
		return fmt.Errorf("bpf: write the exceptions to fences: %w", err)
	}
	b.exempted, b.exemptFailed = e, false
	return nil
}

// replaceKeys writes the difference. With rewrite, it does not rely on the old keys being there.
func replaceKeys[K comparable](m *ebpf.Map, old, wanted map[K]bool, rewrite bool) error {
	for key := range old {
		if wanted[key] {
			continue
		}
		if err := m.Delete(key); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
	}
	for key := range wanted {
		if old[key] && !rewrite {
			continue
		}
		if err := m.Put(key, uint8(1)); err != nil {
			return err
		}
	}
	return nil
}

// passGuests passes a frame from or to another machine's MAC address, and labels the next instruction own.
func (g *gate) passGuests(own string) {
	if g.tunnel {
		return
	}
	offset := int32(6)
	if g.dir == ingress {
		offset = 0
		g.add(asm.LoadMem(asm.R0, rSkb, skbPacketType, asm.Word), asm.JNE.Imm(asm.R0, unix.PACKET_OTHERHOST, own))
	}
	g.add(asm.Mov.Reg(asm.R1, rSkb), asm.Mov.Imm(asm.R2, offset))
	g.point(asm.R3, asm.RFP, stackMAC)
	g.add(asm.Mov.Imm(asm.R4, 6), asm.FnSkbLoadBytes.Call(), asm.JNE.Imm(asm.R0, 0, own))
	g.lookup(g.maps.macs, stackMAC, "pass")
	g.at(own)
}

// ifAdmitted jumps to open if the packet belongs to an admitted service of the address at stackKey.
func (g *gate) ifAdmitted(f family, open string) {
	byPort, ported, lookup, refused := f.label("by port"), f.label("port read"), f.label("service"), f.label("not admitted")
	g.add(asm.StoreImm(asm.RFP, stackIndex, 0, asm.Word))
	g.lookup(g.maps.services, stackIndex, byPort)
	g.add(asm.Ja.Label(open))

	g.at(byPort)
	g.add(asm.StoreImm(asm.RFP, stackIndex, portless, asm.Word))
	g.load(f.protocol, stackScratch, 1, refused)
	g.add(asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte), asm.JEq.Imm(asm.R0, f.icmp, lookup))
	if f == familyIPv6 {
		g.add(asm.JEq.Imm(asm.R0, unix.IPPROTO_FRAGMENT, lookup), asm.Mov.Imm(rHeader, 40))
	} else {
		g.load(6, stackScratch, 2, refused)
		g.add(asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Half), asm.HostTo(asm.BE, asm.R0, asm.Half), asm.JSet.Imm(asm.R0, fragmentOffset, lookup))
		g.load(0, stackScratch, 1, refused)
		g.add(asm.LoadMem(rHeader, asm.RFP, stackScratch, asm.Byte), asm.And.Imm(rHeader, 0xf), asm.LSh.Imm(rHeader, 2))
	}
	g.add(asm.Add.Reg(rOff, rHeader))
	g.load([]int32{ingress: 2, egress: 0}[g.dir], stackScratch, 2, ported) // a failed load leaves zeros
	g.at(ported)
	g.add(
		asm.Sub.Reg(rOff, rHeader),
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Half),
		asm.HostTo(asm.BE, asm.R0, asm.Half),
		asm.StoreMem(asm.RFP, stackIndex, asm.R0, asm.Word),
	)
	g.at(lookup)
	g.lookup(g.maps.services, stackIndex, refused)
	g.add(asm.Ja.Label(open))
	g.at(refused)
}

// rHeader has the length of the IP header. Draining uses the register too, but never for a fenced address.
const rHeader = asm.R9
