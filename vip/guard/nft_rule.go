package guard

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	networkHeader   = expr.PayloadBaseNetworkHeader
	transportHeader = expr.PayloadBaseTransportHeader
)

var (
	thenReturn = []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}
	thenAccept = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	thenDrop   = []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
)

func (b *nftBackend) chain(name string) *nftables.Chain {
	return &nftables.Chain{Name: name, Table: b.table}
}

// rule adds a rule to the batch.
func (b *nftBackend) rule(chain string, parts ...[]expr.Any) {
	b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: b.chain(chain), Exprs: slices.Concat(parts...)})
}

// seal ends chains, so that no packet reaches the rules that a saved ruleset appends.
func (b *nftBackend) seal(chains ...string) {
	for _, chain := range chains {
		b.rule(chain, thenReturn)
	}
}

// rawSet describes an anonymous set for a field that nft lists as a raw offset.
func (b *nftBackend) rawSet(keySize uint32) *nftables.Set {
	set := &nftables.Set{Table: b.table, Anonymous: true, Constant: true, KeyType: nftables.TypeInteger}
	set.KeyType.Bytes = keySize
	return set
}

func jumpTo(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}}
}

func metaIs(key expr.MetaKey, value []byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value}}
}

func nameIs(key expr.MetaKey, link string) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, link)
	return metaIs(key, padded)
}

func protocolIs(etherType uint16) []expr.Any { return metaIs(expr.MetaKeyPROTOCOL, be16(etherType)) }

func fieldIs(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value},
	}
}

// isAdvert matches a neighbour advertisement.
func isAdvert() []expr.Any {
	return slices.Concat(protocolIs(unix.ETH_P_IPV6), metaIs(expr.MetaKeyL4PROTO, []byte{unix.IPPROTO_ICMPV6}), fieldIs(transportHeader, 0, []byte{136}))
}

// mapField gives the verdict that a map has for a field.
func mapField(base expr.PayloadBase, offset uint32, verdicts *nftables.Set) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: verdicts.KeyType.Bytes},
		&expr.Lookup{SourceRegister: 1, IsDestRegSet: true, SetName: verdicts.Name, SetID: verdicts.ID},
	}
}
