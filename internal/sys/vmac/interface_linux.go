package vmac

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// ErrTaken says that an interface which is not ours is in the way of a virtual MAC, or
// that another process on this machine runs it.
var ErrTaken = errors.New("virtual MAC is taken")

// addrGenNone is IN6_ADDR_GEN_MODE_NONE: the kernel makes no link-local address.
const addrGenNone = 1

// markPrefix starts the alias of every interface that raftvip creates. Name, MAC address and parent
// are not enough, because keepalived's interfaces may have the same.
const markPrefix = "raftvip "

// beforeMark precedes, in the alias, the base's name and its original sysctl values. The cleanup
// after a crash restores them from there.
const beforeMark = "; before: "

// A Spec says what interface is wanted.
type Spec struct {
	// Names are those to try, in order.
	Names   []string
	Address net.HardwareAddr
	// Use describes the purpose, for operators and for the next start after a crash.
	Use string
	// Down: it is left switched off.
	Down bool
}

func (s Spec) mark() string { return markPrefix + s.Use }

// ours tells whether the interface is one that this program made on the base for this.
func (s Spec) ours(link, base netlink.Link) bool {
	a := link.Attrs()
	return link.Type() == "macvlan" && a.ParentIndex == parentOf(base) &&
		bytes.Equal(a.HardwareAddr, s.Address) && strings.HasPrefix(a.Alias+";", s.mark()+";")
}

// parentOf returns the index of the parent that a macvlan on the base has. On
// another macvlan, as in a container, the kernel puts it beside that one.
func parentOf(base netlink.Link) int {
	if base.Type() == "macvlan" {
		return base.Attrs().ParentIndex
	}
	return base.Attrs().Index
}

// An Interface is one that this process made.
type Interface struct {
	spec  Spec
	link  netlink.Link
	base  netlink.Link
	holds []setting
	lock  int
	// stopKeeping ends the goroutines of keepSettings, or is nil.
	stopKeeping func()
}

// Open makes the interface on the base and sets it up, after removing what a crash left
// of it, virtual addresses included. The interface keeps its kernel settings until Close.
func Open(base netlink.Link, s Spec, log *slog.Logger) (i *Interface, err error) {
	on := base.Attrs().Name
	i = &Interface{spec: s, base: base, lock: -1}
	defer func() {
		if err != nil {
			err = fmt.Errorf("virtual MAC %v on %s: %w", s.Address, on, errors.Join(err, i.Close()))
			i = nil
		}
	}()
	i.lock, err = lock(parentOf(base), s.Address)
	if err != nil {
		return i, err
	}
	name, err := s.freeName(base)
	if err != nil {
		return i, err
	}
	if err := narrowReversePath(log); err != nil {
		return i, err
	}
	if err := held.acquire(baseSettings(on)); err != nil {
		return i, err
	}
	i.holds = baseSettings(on)
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.HardwareAddr = name, base.Attrs().Index, s.Address
	mode := netlink.MACVLAN_MODE_PRIVATE
	if i.BaseHearsPeers() {
		mode = netlink.MACVLAN_MODE_VEPA
	}
	if err := netlink.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs, Mode: mode}); err != nil {
		return i, fmt.Errorf("add %s: %w", name, err)
	}
	link, err := netlink.LinkByName(name)
	if err != nil {
		return i, fmt.Errorf("find %s: %w", name, err)
	}
	i.link = link
	// The mark comes first: a crash from here on leaves what is provably ours.
	link.Attrs().Alias = s.mark() + beforeMark + on + " " + strings.Join(held.before(i.holds), " ")
	if err := netlink.LinkSetAlias(link, link.Attrs().Alias); err != nil {
		return i, fmt.Errorf("mark %s: %w", name, err)
	}
	// RFC 9568 section 7.4: no interface identifier is made from the virtual MAC.
	if err := netlink.LinkSetIP6AddrGenMode(link, addrGenNone); err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
		return i, fmt.Errorf("set address generation of %s: %w", name, err)
	}
	if err := applyOwnSettings(name); err != nil {
		return i, err
	}
	i.stopKeeping, err = keepSettings(link, log)
	if err != nil {
		return i, fmt.Errorf("watch the settings of %s: %w", name, err)
	}
	if s.Down {
		return i, nil
	}
	if err := netlink.LinkSetUp(link); err != nil {
		if errors.Is(err, unix.EADDRINUSE) || errors.Is(err, unix.EBUSY) {
			err = fmt.Errorf("%w: another interface on %s has %v: %w", ErrTaken, on, s.Address, err)
		}
		return i, fmt.Errorf("set %s up: %w", name, err)
	}
	return i, nil
}

// freeName returns the name for the interface, after removing our leftover.
func (s Spec) freeName(base netlink.Link) (string, error) {
	for _, name := range s.Names {
		link, err := netlink.LinkByName(name)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			return name, nil
		}
		if err != nil {
			return "", fmt.Errorf("find %s: %w", name, err)
		}
		if !s.ours(link, base) {
			continue
		}
		if err := netlink.LinkDel(link); err != nil {
			return "", fmt.Errorf("remove leftover %s: %w", name, err)
		}
		return name, nil
	}
	return "", fmt.Errorf("%w: an interface %s exists and was not created by raftvip", ErrTaken, s.Names[0])
}

// lock makes sure that no other process in this network namespace runs the same
// virtual MAC: its interface is no leftover. An abstract Unix address is known in
// its network namespace only, and is free again when its process is dead.
func lock(parent int, address net.HardwareAddr) (int, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open lock: %w", err)
	}
	name := fmt.Sprintf("@raftvip/vmac/%d/%v", parent, address)
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: name}); err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EADDRINUSE) {
			err = fmt.Errorf("%w: it is in use on this machine", ErrTaken)
		}
		return -1, err
	}
	return fd, nil
}

// Name returns the name that the interface was created with.
func (i *Interface) Name() string { return i.link.Attrs().Name }

// Index returns the number of the interface.
func (i *Interface) Index() int { return i.link.Attrs().Index }

// BaseHearsPeers reports whether multicast from another machine with the same virtual MAC address
// reaches the base. A private macvlan keeps such frames for itself, and one in VEPA mode passes them on,
// though not to a base that is itself a private macvlan.
func (i *Interface) BaseHearsPeers() bool {
	base, nested := i.base.(*netlink.Macvlan)
	return !i.spec.Down && (!nested || base.Mode != netlink.MACVLAN_MODE_PRIVATE)
}

// Present tells whether the interface is still there, on the given base, and up unless it
// was left down.
func (i *Interface) Present(base netlink.Link) bool {
	link, err := netlink.LinkByIndex(i.Index())
	return err == nil && i.base.Attrs().Index == base.Attrs().Index && i.spec.ours(link, base) &&
		(i.spec.Down || link.Attrs().RawFlags&unix.IFF_UP != 0)
}

// Exists tells whether there is such an interface at all. The kernel removes it
// with its base.
func (i *Interface) Exists() bool {
	_, err := netlink.LinkByIndex(i.Index())
	return err == nil
}

// Close removes the interface and puts back what it changed. It may be called more
// than once.
func (i *Interface) Close() error {
	if i.stopKeeping != nil {
		i.stopKeeping()
		i.stopKeeping = nil
	}
	var err error
	if i.link != nil {
		// By index, and only if that is still our interface.
		link, e := netlink.LinkByIndex(i.Index())
		if e == nil && (i.spec.ours(link, i.base) || link.Attrs().Alias == "") && link.Attrs().Name == i.Name() {
			err = remove(link)
		}
		i.link = nil
	}
	held.release(i.holds)
	i.holds = nil
	if i.lock >= 0 {
		_ = unix.Close(i.lock)
		i.lock = -1
	}
	return err
}

func remove(link netlink.Link) error {
	err := netlink.LinkDel(link)
	if err == nil || errors.As(err, &netlink.LinkNotFoundError{}) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return fmt.Errorf("remove %s: %w", link.Attrs().Name, err)
}

// Ours reports whether any raftvip process created the interface.
func Ours(link netlink.Link) bool {
	return link.Type() == "macvlan" && strings.HasPrefix(link.Attrs().Alias, markPrefix)
}

// RemoveLeftovers removes the interfaces of dead processes, with their addresses, and restores the
// sysctls of their base interfaces. It returns their names and all errors. The interfaces of a live
// process stay, even if that process is stopped.
func RemoveLeftovers() (names []string, err error) {
	links, err := nldump.Retry(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	var errs []error
	before, used := make(map[int]string), make(map[int]bool) // the key is a parent's index
	for _, link := range links {
		a := link.Attrs()
		if !Ours(link) {
			continue
		}
		fd, err := lock(a.ParentIndex, a.HardwareAddr)
		if errors.Is(err, ErrTaken) {
			used[a.ParentIndex] = true
			continue
		}
		if err == nil {
			err = remove(link)
			_ = unix.Close(fd)
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		names = append(names, a.Name)
		_, before[a.ParentIndex], _ = strings.Cut(a.Alias, beforeMark)
	}
	for parent, was := range before {
		if words := strings.Fields(was); len(words) > 0 && !used[parent] {
			putBack(baseSettings(words[0]), words[1:])
		}
	}
	return names, errors.Join(errs...)
}
