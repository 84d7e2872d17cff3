//go:build linux

package vip_test

import (
	"net"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// A deletion during a dump makes the kernel skip addresses that have not changed. Links returns all
// of those, or an error.
func TestNetnsListingDuringDeletions(t *testing.T) {
	const each, leaving, staying = 1500, 1, 2
	l := newLab(t)
	link, err := netlink.LinkByName("v0")
	l.must(err)
	change := func(do func(netlink.Link, *netlink.Addr) error, subnet byte) (err error) {
		for i := 0; i < each && err == nil; i++ {
			err = do(link, &netlink.Addr{IPNet: &net.IPNet{IP: net.IP{10, subnet, byte(i >> 8), byte(i)}, Mask: net.CIDRMask(32, 32)}})
		}
		return err
	}
	l.must(change(netlink.AddrAdd, leaving))
	l.must(change(netlink.AddrAdd, staying))
	deleted := make(chan error, 1)
	go func() { deleted <- change(netlink.AddrDel, leaving) }()
	for last := false; !last && !t.Failed(); {
		last = len(deleted) > 0
		links, err := l.host.Links()
		listed := 0
		for _, link := range links {
			for _, a := range link.Addresses {
				if a.Prefix.Addr().AsSlice()[1] == staying {
					listed++
				}
			}
		}
		if listed != each && (last || !nldump.Interrupted(err)) {
			t.Errorf("%d of %d unchanged addresses are listed: %v", listed, each, err)
		}
	}
	l.must(<-deleted)
}
