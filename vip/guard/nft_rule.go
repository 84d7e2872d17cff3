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
	return compareField(base, offset, expr.CmpOpEq, value)
}

func compareField(base expr.PayloadBase, offset uint32, op expr.CmpOp, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Op: op, Register: 1, Data: value},
	}
}

// mapField gives the verdict that a map has for a field.
func mapField(base expr.PayloadBase, offset uint32, verdicts *nftables.Set) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: verdicts.KeyType.Bytes},
		&expr.Lookup{SourceRegister: 1, IsDestRegSet: true, SetName: verdicts.Name, SetID: verdicts.ID},
	}
}
