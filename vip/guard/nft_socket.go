package guard

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// A covered socket is identified by its listening address. Its packets have that source, and no
// other packets do while it listens.
type covered struct {
	at    netip.AddrPort
	group uint32
}

// cover sends the socket's outgoing packets through the group's gate, starting before it listens.
// Incoming packets and outgoing resets are not filtered, so that the port refuses connections if
// the process has died and the table remains.
func (b *nftBackend) cover(group uint32, at netip.AddrPort) (attach func(fd int) error, uncover func() error, err error) {
	s := &covered{at, group}
	if err := b.setSockets(func(all []*covered) []*covered { return append(all, s) }); err != nil {
		return nil, nil, err
	}
	uncover = func() error {
		return b.setSockets(func(all []*covered) []*covered {
			return slices.DeleteFunc(all, func(o *covered) bool { return o == s })
		})
	}
	return func(int) error { return nil }, uncover, nil
}

// setSockets changes the list of covered sockets and the chain that filters them.
func (b *nftBackend) setSockets(change func([]*covered) []*covered) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.sockets
	b.sockets = change(slices.Clone(before))
	err := b.writeSockets()
	if errors.Is(err, unix.ENOENT) {
		err = b.restore("table missing") // also writes the sockets
	}
	if err != nil {
		b.sockets = before
	}
	return err
}

// writeSockets rewrites the chain in one transaction.
func (b *nftBackend) writeSockets() error {
	fresh := map[uint32]bool{}
	err := b.transact("guard listening sockets", func() error {
		for _, s := range b.sockets {
			if !b.groups[s.group] && !fresh[s.group] {
				fresh[s.group] = true
				if err := b.addGate(s.group); err != nil {
					return err
				}
			}
		}
		b.conn.FlushChain(&nftables.Chain{Name: nftSockets, Table: b.table})
		b.addSockets()
		return nil
	})
	if err != nil {
		return err
	}
	for group := range fresh {
		b.groups[group] = true
		b.touch(group) // An earlier deadline could not be written without the gate.
	}
	return nil
}

// addSockets adds the rules of the covered sockets. Offsets: RFC 9293, 791, 8200.
func (b *nftBackend) addSockets() {
	const flagRST = 4
	equal := func(value ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value} }
	load := func(base expr.PayloadBase, off, n uint32) expr.Any {
		return &expr.Payload{DestRegister: 1, Base: base, Offset: off, Len: n}
	}
	for _, s := range b.sockets {
		var e []expr.Any
		ip := s.at.Addr()
		if ip.Is4() || !ip.IsUnspecified() { // [::] includes IPv4
			proto, off := uint16(unix.ETH_P_IP), uint32(12)
			if ip.Is6() {
				proto, off = unix.ETH_P_IPV6, 8
			}
			e = append(e, &expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: 1}, equal(be16(proto)...))
			if !ip.IsUnspecified() {
				e = append(e, load(expr.PayloadBaseNetworkHeader, off, uint32(ip.BitLen()/8)), equal(ip.AsSlice()...))
			}
		}
		e = append(e,
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equal(unix.IPPROTO_TCP),
			load(expr.PayloadBaseTransportHeader, 0, 2), equal(binary.BigEndian.AppendUint16(nil, s.at.Port())...),
			load(expr.PayloadBaseTransportHeader, 13, 1),
			&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{flagRST}, Xor: []byte{0}}, equal(0),
			&expr.Verdict{Kind: expr.VerdictJump, Chain: gateChain(s.group)},
		)
		b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: &nftables.Chain{Name: nftSockets, Table: b.table}, Exprs: e})
	}
}
