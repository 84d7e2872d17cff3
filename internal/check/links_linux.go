package check

import (
	"context"
	"fmt"
	"maps"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/sys/nlwatch"
)

// NetlinkLinks is the LinkSource of the kernel: route netlink, in the network
// namespace of the thread that calls Watch. The zero value is ready.
type NetlinkLinks struct{}

// Watch implements LinkSource. An interface is up if it has the flags IFF_UP and
// IFF_RUNNING (netdevice(7)): switched on, and with carrier as far as the driver
// can tell.
func (NetlinkLinks) Watch(ctx context.Context, report func(up map[string]bool)) error {
	var table linkTable
	var last map[string]bool
	update := func() {
		if now := table.byName(); last == nil || !maps.Equal(now, last) {
			last = now
			report(maps.Clone(now))
		}
	}
	return nlwatch.Follow(ctx, func() (err error) {
		if table, err = listLinks(); err == nil {
			update()
		}
		return err
	}, func(m syscall.NetlinkMessage) {
		// A bridge sends messages of its own family when a port joins or leaves
		// it. A deletion of that family does not delete the interface.
		if len(m.Data) < unix.SizeofIfInfomsg || nl.DeserializeIfInfomsg(m.Data).Family == unix.AF_BRIDGE {
			return
		}
		switch link, err := netlink.LinkDeserialize((*unix.NlMsghdr)(&m.Header), m.Data); {
		case err != nil: // the kernel sends no such message
		case m.Header.Type == unix.RTM_DELLINK:
			delete(table, link.Attrs().Index)
			update()
		case table.set(link):
			update()
		}
	}, unix.RTNLGRP_LINK)
}

// listLinks returns the current interfaces.
func listLinks() (linkTable, error) {
	all, err := nldump.Retry(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	table := make(linkTable, len(all))
	for _, l := range all {
		table.set(l)
	}
	return table, nil
}

// A linkTable is what is known of the interfaces, by index: a name can change.
type linkTable map[int]namedLink

type namedLink struct {
	name string
	up   bool
}

func (t linkTable) set(l netlink.Link) (changed bool) {
	const up = unix.IFF_UP | unix.IFF_RUNNING
	a := l.Attrs()
	was := t[a.Index]
	t[a.Index] = namedLink{a.Name, a.RawFlags&up == up}
	return t[a.Index] != was
}

func (t linkTable) byName() map[string]bool {
	m := make(map[string]bool, len(t))
	for _, l := range t {
		m[l.name] = l.up
	}
	return m
}
