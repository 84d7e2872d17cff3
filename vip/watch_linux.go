package vip

import (
	"context"
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nlwatch"
)

// Watch implements Host. Links and addresses come over one socket, so that their
// order is the kernel's.
func (h *Netlink) Watch(ctx context.Context, sink func(Event)) error {
	err := nlwatch.Follow(ctx, func() error {
		links, err := h.Links()
		if err == nil {
			sink(Event{Kind: Snapshot, Links: links})
		}
		return err
	}, func(m syscall.NetlinkMessage) {
		if e, ok := parseEvent(m.Header.Type, m.Data); ok {
			sink(e)
		}
	}, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_NETCONF)
	if err != nil {
		return fmt.Errorf("watch addresses: %w", err)
	}
	return nil
}

// parseEvent returns false for a message that is no change of a link or address,
// or cannot be read.
func parseEvent(msgType uint16, data []byte) (Event, bool) {
	switch msgType {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		l, ok, err := parseLinkMessage(data)
		if err != nil || !ok {
			return Event{}, false
		}
		if msgType == unix.RTM_DELLINK {
			return Event{Kind: LinkRemoved, Link: Link{Index: l.Index}}, true
		}
		return Event{Kind: LinkChanged, Link: l}, true
	case unix.RTM_NEWNETCONF:
		l, ok := parseNetconfMessage(data)
		return Event{Kind: ForwardingChanged, Link: l}, ok
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		index, a, err := parseAddrMessage(data)
		if err != nil {
			return Event{}, false
		}
		e := Event{Kind: AddressAdded, Link: Link{Index: index}, Address: a}
		if msgType == unix.RTM_DELADDR {
			e.Kind = AddressRemoved
		}
		return e, true
	}
	return Event{}, false
}
