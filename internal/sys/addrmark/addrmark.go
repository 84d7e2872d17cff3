// Package addrmark knows the mark by which the kernel shows that an address is raftvip's.
package addrmark

import (
	"bytes"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// Attribute is IFA_PROTO of linux/if_addr.h, since Linux 5.18.
	Attribute = 11
	// Protocol is its value. The kernel itself uses 1 to 3; 118 is the letter v.
	// The value must never change, because addresses left by older versions carry it.
	Protocol = 118
)

// Added reports whether a message of route netlink says that a marked address was added or renewed.
func Added(m syscall.NetlinkMessage) bool {
	if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < unix.SizeofIfAddrmsg {
		return false
	}
	attrs, _ := nl.ParseRouteAttr(m.Data[unix.SizeofIfAddrmsg:]) // a malformed list has no mark
	return slices.ContainsFunc(attrs, func(a syscall.NetlinkRouteAttr) bool {
		return a.Attr.Type == Attribute && bytes.Equal(a.Value, []byte{Protocol})
	})
}
