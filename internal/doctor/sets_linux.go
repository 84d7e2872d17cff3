package doctor

import (
	"errors"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// A setReader asks the kernel for single elements, as "nft get element" does. It lists no set, because
// the kernel's time for that grows with the square of the set's size.
type setReader struct {
	socket *netlink.Conn
	known  map[setKey]match
}

type setKey struct {
	family          nftables.TableFamily
	table, set, key string
}

// has reports whether a set or map has a key, or a range with it. The result is maybe if the kernel
// refuses the question, as it does for a part of a concatenated key.
func (r *setReader) has(table *nftables.Table, set string, key []byte) match {
	k := setKey{table.Family, table.Name, set, string(key)}
	m, known := r.known[k]
	if known {
		return m
	}
	switch err := r.get(k); {
	case err == nil:
		m = yes
	case errors.Is(err, unix.ENOENT):
		m = no
	default:
		m = maybe
	}
	r.known[k] = m
	return m
}

func (r *setReader) get(k setKey) error {
	request := netlink.NewAttributeEncoder()
	request.String(unix.NFTA_SET_ELEM_LIST_TABLE, k.table)
	request.String(unix.NFTA_SET_ELEM_LIST_SET, k.set)
	request.Nested(unix.NFTA_SET_ELEM_LIST_ELEMENTS, func(list *netlink.AttributeEncoder) error {
		list.Nested(unix.NFTA_LIST_ELEM, func(element *netlink.AttributeEncoder) error {
			element.Nested(unix.NFTA_SET_ELEM_KEY, func(key *netlink.AttributeEncoder) error {
				key.Bytes(unix.NFTA_DATA_VALUE, []byte(k.key))
				return nil
			})
			return nil
		})
		return nil
	})
	attributes, err := request.Encode()
	if err != nil {
		return err
	}
	nfgenmsg := []byte{byte(k.family), unix.NFNETLINK_V0, 0, 0}
	_, err = r.socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETSETELEM, Flags: netlink.Request},
		Data:   append(nfgenmsg, attributes...),
	})
	return err
}
