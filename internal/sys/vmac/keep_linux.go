package vmac

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nlwatch"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// udev applies sysctl.d to each new interface a moment after its creation, and "sysctl --system" does so at any time.
// Red Hat's files make rp_filter strict, which drops every packet of the clients. The kernel reports a
// change of rp_filter, but not of the other settings, so those are read at growing intervals.
const (
	firstLook   = 10 * time.Millisecond
	longestLook = 10 * time.Second
	// settledLook is the pause from which the value of "all" counts as final. A distribution's file may raise it just before
	// the operator's file lowers it, and narrowReversePath would leave the first value on every interface.
	settledLook = 320 * time.Millisecond
)

// keepSettings restores the settings of the interface until stop is called.
func keepSettings(link netlink.Link, log *slog.Logger) (stop func(), err error) {
	events, err := nlwatch.Subscribe(unix.RTNLGRP_IPV4_NETCONF)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	changed := make(chan struct{}, 1)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		// If the subscription fails later, the looks at intervals remain.
		_ = events.Follow(ctx, func() error { wait.Notify(changed); return nil }, func(m syscall.NetlinkMessage) {
			if concerns(m, link.Attrs().Index) {
				wait.Notify(changed)
			}
		})
	})
	tasks.Go(func() {
		for pause := firstLook; ; {
			select {
			case <-ctx.Done():
				return
			case <-changed:
				pause = firstLook // the writer may have further settings
			case <-time.After(pause):
				pause = backoff.Next(pause, firstLook, longestLook)
			}
			// Open has written the same settings, so only the removal of the interface is expected here. doctor reads the result.
			_ = restoreSettings(link, pause >= settledLook, log)
		}
	})
	return func() { cancel(); tasks.Wait() }, nil
}

// concerns reports whether a message about settings applies to an interface.
func concerns(m syscall.NetlinkMessage, index int) bool {
	const (
		headerSize    = 4  // struct netconfmsg
		indexAttr     = 1  // NETCONFA_IFINDEX
		allInterfaces = -1 // NETCONFA_IFINDEX_ALL
	)
	if m.Header.Type != unix.RTM_NEWNETCONF || len(m.Data) < headerSize {
		return false
	}
	attrs, err := nl.ParseRouteAttr(m.Data[headerSize:])
	if err != nil {
		return true
	}
	for _, a := range attrs {
		if a.Attr.Type == indexAttr && len(a.Value) == 4 {
			about := int(int32(binary.NativeEndian.Uint32(a.Value)))
			return about == index || about == allInterfaces
		}
	}
	return true
}

// restoreSettings leaves another program's interface alone that has taken the name or the index.
func restoreSettings(made netlink.Link, settled bool, log *slog.Logger) error {
	now, err := netlink.LinkByIndex(made.Attrs().Index)
	if err != nil || !Ours(now) {
		return err
	}
	if settled {
		if err := narrowReversePath(log); err != nil {
			return err
		}
	}
	return applyOwnSettings(now.Attrs().Name)
}
