package guard

import (
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// The fences in the table, here for IPv4 and eth0 with index 2. nftables cannot tag a packet, so a router
// sends from the address only to those for whom it has just received a packet from it.
//
//	map addr4 { elements = { 10.0.0.1 : jump fence_80000002, 10.0.0.2 : jump fence_c0000002 } }
//	set routed4 { type ipv4_addr; elements = { 10.0.0.2 } }
//	set heard4 { type ipv4_addr . ipv4_addr; flags dynamic,timeout; timeout 5s }
//	chain guard_in { ip saddr @routed4 update @heard4 { ip saddr . ip daddr } }
//	chain fence_80000002 { iifname eth0 counter drop; oifname eth0 counter drop }
//	chain fence_c0000002 { oifname eth0 ip saddr . ip daddr @heard4 return; oifname eth0 counter drop }
const fenceChain = "fence_%x"

// heardFor outlasts the time for which a forwarded packet can wait for its neighbour.
const heardFor = 5 * time.Second

// An nftFamily has the sets of one address family's routing fences.
type nftFamily struct {
	family
	etherType     uint16
	routed, heard *nftables.Set
}

func (b *nftBackend) families() (all []nftFamily) {
	for _, f := range []nftFamily{{family: familyIPv4, etherType: unix.ETH_P_IP}, {family: familyIPv6, etherType: unix.ETH_P_IPV6}} {
		key := addressKeys["addr"+f.name]
		f.routed = &nftables.Set{Table: b.table, Name: "routed" + f.name + liveSuffix, KeyType: key}
		f.heard = &nftables.Set{
			Table: b.table, Name: "heard" + f.name + liveSuffix, KeyType: nftables.MustConcatSetType(key, key),
			Dynamic: true, HasTimeout: true, Timeout: heardFor,
		}
		all = append(all, f)
	}
	return all
}

// load puts the source address (0) or the destination address (1) into its place in a concatenation.
func (f nftFamily) load(which int32) expr.Any {
	return &expr.Payload{
		DestRegister: unix.NFT_REG32_00 + uint32(which*f.size/4), Base: expr.PayloadBaseNetworkHeader,
		Offset: uint32(f.source + which*f.size), Len: uint32(f.size),
	}
}

// addHearing adds the sets and the rules that remember the owner's packets. It follows addRules.
func (b *nftBackend) addHearing() error {
	for _, f := range b.families() {
		for _, set := range []*nftables.Set{f.routed, f.heard} {
			if err := b.conn.AddSet(set, nil); err != nil {
				return err
			}
		}
		b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: &nftables.Chain{Name: nftIn}, Exprs: append(metaIs(expr.MetaKeyPROTOCOL, be16(f.etherType)),
			f.load(0), &expr.Lookup{SourceRegister: unix.NFT_REG32_00, SetName: f.routed.Name},
			f.load(0), f.load(1), &expr.Dynset{SrcRegKey: unix.NFT_REG32_00, SetName: f.heard.Name, Operation: unix.NFT_DYNSET_OP_UPDATE},
		)})
	}
	return nil
}

// writeFence creates or replaces a fence's chain. It stays empty until the guard attaches to the link.
func (b *nftBackend) writeFence(fence uint32) {
	chain := gateChain(fence)
	b.conn.FlushChain(b.conn.AddChain(b.chain(chain)))
	link, known := b.links[int(fence&fenceLink)]
	if !known {
		return
	}
	in, out := nameIs(expr.MetaKeyIIFNAME, link.name), nameIs(expr.MetaKeyOIFNAME, link.name)
	if fence&fenceRouting == 0 {
		b.rule(chain, in, jumpTo(exemptChains[ingress]))
		b.rule(chain, in, thenDrop)
	} else {
		for _, f := range b.families() {
			heard := []expr.Any{f.load(0), f.load(1), &expr.Lookup{SourceRegister: unix.NFT_REG32_00, SetName: f.heard.Name}}
			b.rule(chain, out, protocolIs(f.etherType), heard, thenReturn)
		}
	}
	b.rule(chain, out, jumpTo(exemptChains[egress]))
	b.rule(chain, out, thenDrop)
	b.seal(chain)
}

// fenceIn returns the fence that an element of an address map jumps to, or 0.
func fenceIn(e nftables.SetElement) (fence uint32) {
	verdict, _ := netlink.UnmarshalAttributes(e.Val) // an unreadable entry counts as armed
	for _, a := range verdict {
		if a.Type == unix.NFTA_VERDICT_CHAIN {
			_, _ = fmt.Sscanf(string(a.Data), fenceChain, &fence) // a gate does not match
		}
	}
	return fence
}
