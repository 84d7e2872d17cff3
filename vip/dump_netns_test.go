//go:build linux

package vip_test

import (
	"errors"
	"net"
	"reflect"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/vip"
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

func TestNetnsOneLinkIsAsInTheList(t *testing.T) {
	l := newLab(t)
	lo, err := netlink.LinkByName("lo")
	l.must(err)
	l.must(netlink.LinkSetUp(lo))
	for i := range byte(200) { // more than one part of a dump
		for _, ip := range []net.IP{{10, 1, 0, i}, {0: 0xfd, 1: 9, 15: i}} {
			addr := &netlink.Addr{IPNet: netlink.NewIPNet(ip), Flags: unix.IFA_F_NODAD}
			l.must(netlink.AddrAdd(lo, addr))
			t.Cleanup(func() { l.must(netlink.AddrDel(lo, addr)) })
		}
	}
	all, err := l.host.Links()
	l.must(err)
	if one, err := l.host.Link(lo.Attrs().Index); err != nil || len(one.Addresses) < 400 || !reflect.DeepEqual(one, all[0]) {
		t.Errorf("%+v, %v; want %+v", one, err, all[0])
	}
	if _, err := l.host.Link(1 << 20); !errors.Is(err, vip.ErrGone) {
		t.Errorf("a missing link: %v", err)
	}
}
