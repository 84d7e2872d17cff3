package guard

import (
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// hooked returns nil if both base chains of an interface are attached to a device. Their existence
// does not prove that: Debian's Linux 6.12 keeps the chains of a deleted device, unattached. The
// caller holds mu.
func (b *nftBackend) hooked(ifindex int) error {
	if err := b.connect(); err != nil {
		return err
	}
	for _, chain := range []string{inChain(ifindex), outChain(ifindex)} {
		has, err := b.hasDevice(chain)
		if err != nil {
			b.disconnect()
			return fmt.Errorf("nft: chain %s: %w", chain, err)
		}
		if !has {
			return fmt.Errorf("%w: chain %s has lost its device", errNotAttached, chain)
		}
	}
	return nil
}

// hasDevice queries a chain with a raw netlink message, because package nftables omits the device.
func (b *nftBackend) hasDevice(chain string) (has bool, err error) {
	request := netlink.NewAttributeEncoder()
	request.String(unix.NFTA_CHAIN_TABLE, b.table.Name)
	request.String(unix.NFTA_CHAIN_NAME, chain)
	attributes, err := request.Encode()
	if err != nil {
		return false, err
	}
	nfgenmsg := []byte{unix.NFPROTO_NETDEV, unix.NFNETLINK_V0, 0, 0}
	answers, err := b.socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETCHAIN, Flags: netlink.Request},
		Data:   append(nfgenmsg, attributes...),
	})
	if err != nil {
		return false, err
	}
	if len(answers) != 1 || len(answers[0].Data) < len(nfgenmsg) {
		return false, unix.EBADMSG
	}
	answer, err := netlink.NewAttributeDecoder(answers[0].Data[len(nfgenmsg):])
	if err != nil {
		return false, err
	}
	for answer.Next() {
		if answer.Type() == unix.NFTA_CHAIN_HOOK {
			answer.Nested(func(hook *netlink.AttributeDecoder) error {
				for hook.Next() {
					has = has || hook.Type() == unix.NFTA_HOOK_DEV
				}
				return nil
			})
		}
	}
	return has, answer.Err()
}
