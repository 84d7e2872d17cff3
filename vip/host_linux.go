package vip

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// Netlink is the Host for the process's network namespace. The caller must call Close.
type Netlink struct {
	changes *changeSocket
	list    map[int]*nl.SocketHandle // a separate socket, so that a dump does not delay a change
	// marks is the result of Marks. remarks is true if rewriting an IPv4 address stores its mark too.
	marks, remarks bool
	// primaries holds the links that have such addresses; promoteMu protects it.
	primaries map[int]*primaries
}

var _ Host = (*Netlink)(nil)

// OpenHost opens rtnetlink sockets. Listing and watching need no privilege. Changes need
// CAP_NET_ADMIN.
func OpenHost() (*Netlink, error) {
	h := &Netlink{marks: kernelAtLeast(5, 18), remarks: kernelAtLeast(6, 4), primaries: map[int]*primaries{}}
	var err error
	if h.changes, err = openChangeSocket(); err != nil {
		return nil, fmt.Errorf("open route netlink socket: %w", err)
	}
	s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		h.changes.close()
		return nil, fmt.Errorf("open route netlink socket: %w", err)
	}
	// Ask for the kernel's error text, which old kernels lack.
	_ = s.SetExtAck(true)
	// Without this (before Linux 4.20), a dump for one link has the addresses of all.
	_ = unix.SetsockoptInt(s.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	h.list = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: s}}
	return h, nil
}

// Close frees the sockets. No method may be called after or during it.
func (h *Netlink) Close() {
	h.changes.close()
	for _, s := range h.list {
		s.Close()
	}
}

// Marks reports whether the kernel is 5.18 or newer, and so has IFA_PROTO. An older kernel with a
// backport of the feature also uses the journal, which is harmless.
func (h *Netlink) Marks() bool { return h.marks }

func kernelAtLeast(major, minor int) bool {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return false
	}
	return releaseAtLeast(unix.ByteSliceToString(u.Release[:]), major, minor)
}

// releaseAtLeast compares the first two numbers of a kernel release.
func releaseAtLeast(release string, major, minor int) bool {
	parts := strings.FieldsFunc(release, func(r rune) bool { return r < '0' || r > '9' })
	if len(parts) < 2 {
		return false
	}
	have, err1 := strconv.Atoi(parts[0])
	haveMinor, err2 := strconv.Atoi(parts[1])
	return err1 == nil && err2 == nil && (have > major || have == major && haveMinor >= minor)
}

// Links implements Host.
func (h *Netlink) Links() ([]Link, error) {
	var links []Link
	at := map[int]int{}
	err := h.dump(unix.RTM_GETLINK, unix.RTM_NEWLINK, nl.NewIfInfomsg(unix.AF_UNSPEC), func(b []byte) error {
		l, ok, err := parseLinkMessage(b)
		if ok {
			at[l.Index] = len(links)
			links = append(links, l)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	err = h.dump(unix.RTM_GETADDR, unix.RTM_NEWADDR, nl.NewIfAddrmsg(unix.AF_UNSPEC), func(b []byte) error {
		index, a, err := parseAddrMessage(b)
		if i, ok := at[index]; ok && err == nil {
			links[i].Addresses = append(links[i].Addresses, a)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	return links, nil
}

// Link returns one link with its addresses, or ErrGone. Its cost does not depend on the other links.
func (h *Netlink) Link(index int) (Link, error) {
	l, err := h.bareLink(index)
	if err == nil {
		filter := nl.NewIfAddrmsg(unix.AF_UNSPEC)
		filter.Index = uint32(index)
		err = h.dump(unix.RTM_GETADDR, unix.RTM_NEWADDR, filter, func(b []byte) error {
			on, a, err := parseAddrMessage(b)
			if on == index && err == nil {
				l.Addresses = append(l.Addresses, a)
			}
			return err
		})
	}
	if errors.Is(err, unix.ENODEV) {
		err = ErrGone
	}
	if err != nil {
		return Link{}, fmt.Errorf("read link %d: %w", index, err)
	}
	return l, nil
}

func (h *Netlink) bareLink(index int) (Link, error) {
	req, which := nl.NewNetlinkRequest(unix.RTM_GETLINK, 0), nl.NewIfInfomsg(unix.AF_UNSPEC)
	req.Sockets, which.Index = h.list, int32(index)
	req.AddData(which)
	msgs, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil {
		return Link{}, err
	}
	if len(msgs) != 1 {
		return Link{}, unix.EBADMSG
	}
	l, _, err := parseLinkMessage(msgs[0])
	return l, err
}

// SetUp implements Host.
func (h *Netlink) SetUp(link int, up bool) error {
	set := netlink.LinkSetDown
	if up {
		set = netlink.LinkSetUp
	}
	err := set(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: link}})
	if errors.Is(err, unix.ENODEV) {
		return ErrGone
	}
	return err
}

// dump lists kernel objects. It fails if they keep changing during the dump.
func (h *Netlink) dump(what, answer uint16, filter nl.NetlinkRequestData, each func([]byte) error) error {
	repeat := nldump.Retry[[][]byte]
	if what == unix.RTM_GETADDR {
		repeat = nldump.Addresses
	}
	msgs, err := repeat(func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(int(what), unix.NLM_F_DUMP)
		req.Sockets = h.list
		req.AddData(filter)
		return req.Execute(unix.NETLINK_ROUTE, answer)
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, m := range msgs {
		if err := each(m); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// localMACs returns the hardware addresses of the links that are up. A standby has the virtual MAC
// address too, on a link that is down.
func localMACs(links []Link) []string {
	var macs []string
	for _, l := range links {
		if len(l.MAC) > 0 && l.Up {
			macs = append(macs, l.MAC.String())
		}
	}
	slices.Sort(macs)
	return macs
}

// findLink returns the link of that name.
func findLink(links []Link, name string) (Link, error) {
	for _, l := range links {
		if l.Name == name {
			return l, nil
		}
	}
	return Link{}, fmt.Errorf("%w: %s; this node has %s", ErrNoLink, name, linkNames(links))
}
