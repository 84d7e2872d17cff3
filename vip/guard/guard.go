package guard

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// Options configure a Guard. The zero value suits one daemon per network namespace.
type Options struct {
	// Kind selects the mechanism. The default is Auto.
	Kind Kind
	// Instance distinguishes the daemons of one network namespace. It has at most 64 letters,
	// digits, '_' and '-'. The default is "raftvip". In the bpffs, which namespaces share, the
	// namespace's inode is appended.
	Instance string
	// PinDir is a directory in a bpffs for pinning tcx links. The default is /sys/fs/bpf/raftvip,
	// or else a bpffs mounted at /run/raftvip/bpf. The defaults are used only outside containers,
	// where they outlive the daemon.
	PinDir string
	// Interfaces limits the guard to interfaces whose name matches one of these patterns
	// (see path.Match). The default is all except bridge ports.
	Interfaces []string
	// noLocal leaves the loopback interface unguarded, so that this host can still reach an address
	// whose lease has expired.
	noLocal bool
	// Leftovers are addresses that an earlier process may have left on interfaces, in addition to
	// those that its guard armed. Those that are present are silent from the start until they are
	// removed. A link-local address without a zone matches on every interface.
	Leftovers []netip.Addr
	// Carried, if not 0, is the time that the last process passed to Guard.Carry. If the kernel still has that
	// time, and it has not passed, that process's addresses go on answering until then.
	Carried time.Duration
	// KeepIdleLinks makes Close and Cleanup quick on a host with more than 32 guarded interfaces. Their tcx
	// links then stay attached and pass every packet. The next Open uses them, and a Cleanup without this
	// option removes them.
	KeepIdleLinks bool
	// recheck is the interval between checks of all attachments. The default is 3 s.
	recheck time.Duration
	// Logger receives state changes. Nil discards them.
	Logger *slog.Logger
	// Now reads CLOCK_BOOTTIME. The default is the system's clock.
	Now func() time.Duration
}

var instanceName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

const defaultInstance = "raftvip"

func (o *Options) complete() error {
	kind, err := ParseKind(string(o.Kind))
	if err != nil {
		return err
	}
	o.Kind = kind
	if o.Instance == "" {
		o.Instance = defaultInstance
	}
	if !instanceName.MatchString(o.Instance) {
		return fmt.Errorf("guard instance %q: must be 1 to 64 letters, digits, '_' or '-'", o.Instance)
	}
	for _, p := range o.Interfaces {
		if _, err := path.Match(p, ""); err != nil {
			return fmt.Errorf("guard interface pattern %q: %w", p, err)
		}
	}
	if o.recheck <= 0 {
		o.recheck = 3 * time.Second
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = boottime.Now
	}
	return nil
}

// A Guard is a mechanism attached to the interfaces of one network namespace. It is safe for
// concurrent use.
type Guard struct {
	opts   Options
	log    *slog.Logger
	ns     *netNS
	nl     *netlink.Handle
	lockFD int

	backend  backend
	pinPath  string
	refused  []Refusal
	warnings []string
	// foundTable means that Open found an nftables table of the instance.
	foundTable bool

	// placing is read-locked while addresses are added to an interface (see Hold), and write-locked
	// while the guard detaches from one.
	placing sync.RWMutex

	// arming serialises changes of the armed addresses. Arming is part of a takeover, so this lock
	// is never held while attaching, which can be slow.
	arming sync.Mutex
	armed  map[netip.Addr]uint32
	old    []netip.Addr // kept silent by the guard of an earlier process; see retire
	fences fences

	carrying carrying

	listening sync.Mutex
	listeners map[*listener]struct{}

	// attaching serialises checks of the devices.
	attaching sync.Mutex
	vmacs     map[int]uint32 // interface -> group
	view      linkView
	closed    bool

	events linkEvents

	// state protects the fields that Status reports. It is never held during a system call.
	state      sync.Mutex
	devices    map[int]*InterfaceStatus
	checked    time.Duration
	repairs    int
	fenceDrops dropSeries
}

// Open attaches the best mechanism that Options.Kind allows and that works on this machine. All
// deadlines start at 0, so armed addresses are silent, but see Options.Carried. The guard of an earlier process of the
// instance is taken over without a gap. With Auto, Open falls back as far as Lifetime; Status
// reports the result.
//
// Open fails with ErrInUse if another process has the instance open. It also fails if the options
// are invalid, or if no allowed mechanism works; that error names the failed call of each one.
func Open(opts Options) (_ *Guard, err error) {
	if err := opts.complete(); err != nil {
		return nil, err
	}
	g := &Guard{
		opts:    opts,
		log:     opts.Logger.With("component", "guard"),
		lockFD:  -1,
		armed:   map[netip.Addr]uint32{},
		fences:  fences{written: map[netip.Addr]uint32{}},
		vmacs:   map[int]uint32{},
		devices: map[int]*InterfaceStatus{},
		events:  linkEvents{woken: make(wait.Token, 1)},
	}
	defer func() {
		if err != nil {
			g.release()
		}
	}()
	if g.ns, err = currentNetNS(); err != nil {
		return nil, err
	}
	if g.lockFD, err = lockInstance(g.ns, opts.Instance); err != nil {
		return nil, err
	}
	if g.nl, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return nil, fmt.Errorf("open rtnetlink: %w", err)
	}
	if err = g.selectBackend(); err != nil {
		return nil, err
	}
	g.report()
	return g, nil
}

// Arm puts addresses under a group's deadline, without changing the deadline. If the group has
// none, the addresses are silent at once. Call Arm before adding an address to an interface.
//
// Arming an address again is allowed, but not for a different group. After an error, some of the
// addresses may be armed.
//
// In Arm, Move and Disarm, an IPv6 link-local address must have its interface index as the zone, as
// in fe80::1%2, because it is a different address on each link.
func (g *Guard) Arm(group uint32, addrs []netip.Addr) error {
	if group >= MaxGroups {
		return fmt.Errorf("guard: arm: group %d is out of range 0 to %d", group, MaxGroups-1)
	}
	// The caller has already removed any leftover copy of an address that it arms.
	if err := g.retire(addrs); err != nil {
		return fmt.Errorf("guard: arm: remove the guard of an earlier process: %w", err)
	}
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() {
		return errClosed
	}
	var add []netip.Addr
	for _, a := range addrs {
		a = canonical(a)
		if err := checkAddr(a); err != nil {
			return fmt.Errorf("guard: arm: %w", err)
		}
		switch old, ok := g.armed[a]; {
		case !ok, old == slotInherited:
			add = append(add, a)
		case old != group:
			return fmt.Errorf("guard: arm: %s belongs to group %d, not %d", a, old, group)
		}
	}
	if len(g.armed)+len(add) > MaxAddresses {
		return fmt.Errorf("guard: arm: more than %d addresses", MaxAddresses)
	}
	if len(add) == 0 {
		return nil
	}
	if err := g.backend.arm(group, add); err != nil {
		return fmt.Errorf("guard: %w", err)
	}
	for _, a := range add {
		g.armed[a] = group
	}
	return nil
}

// Move transfers armed addresses from one group's deadline to another's. Every packet is checked
// against either the old or the new deadline. With NFT, a group's first address is silent until the
// group's lease is written, which takes less than a millisecond.
//
// If an address is not armed, or is armed for a third group, Move returns an error and changes
// nothing. After any other error, some addresses may have moved, and the call can be repeated.
func (g *Guard) Move(from, to uint32, addrs []netip.Addr) error {
	if to >= MaxGroups {
		return fmt.Errorf("guard: move: group %d is out of range 0 to %d", to, MaxGroups-1)
	}
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() {
		return errClosed
	}
	move := make([]netip.Addr, len(addrs))
	for i, a := range addrs {
		move[i] = canonical(a)
		switch old, ok := g.armed[move[i]]; {
		case !ok:
			return fmt.Errorf("guard: move: %s is not armed", a)
		case old != from && old != to:
			return fmt.Errorf("guard: move: %s belongs to group %d, not %d", a, old, from)
		}
	}
	if err := g.backend.arm(to, move); err != nil {
		return fmt.Errorf("guard: move: %w", err)
	}
	for _, a := range move {
		g.armed[a] = to
	}
	return nil
}

// Disarm stops guarding addresses, except by their fences. Call it only after they are removed from all
// interfaces, or the kernel will answer for them. It ignores addresses that are not armed. An address of
// another group is an error and stays armed.
func (g *Guard) Disarm(group uint32, addrs []netip.Addr) error {
	g.arming.Lock()
	defer g.arming.Unlock()
	if g.isClosed() {
		return errClosed
	}
	var (
		del  []netip.Addr
		errs []error
	)
	for _, a := range addrs {
		a = canonical(a)
		switch old, ok := g.armed[a]; {
		case !ok:
		case old != group && old != slotInherited:
			errs = append(errs, fmt.Errorf("guard: disarm: %s belongs to group %d, not %d", a, old, group))
		default:
			del = append(del, a)
		}
	}
	if err := g.disarm(del); err != nil {
		errs = append(errs, fmt.Errorf("guard: %w", err))
	}
	return errors.Join(errs...)
}

// SetDeadline sets a group's deadline to a time on CLOCK_BOOTTIME; 0 silences the group. It never
// blocks, makes no system call and does not allocate.
//
// With eBPF it is one atomic store, in force on return. With nftables, a goroutine writes the
// latest value to the kernel as soon as any running transaction has finished; the kernel goes
// silent at the old deadline at the latest. Call Settle to wait until the kernel is silent.
//
// Each group must have one writer at a time. A caller that stores 0 must ensure that no concurrent
// renewal stores after it.
func (g *Guard) SetDeadline(group uint32, sinceBoot time.Duration) {
	if group >= MaxGroups {
		return // Nothing can be armed for it.
	}
	g.backend.setDeadline(group, sinceBoot)
}

// Settle returns when the kernel enforces the deadline that was last set for the group. With
// nftables it may wait for other users of the nftables lock, but at most until the latest deadline
// ever set, when the kernel goes silent by itself. With eBPF it returns at once. It also returns at
// once with Lifetime and Off, where an address is silent only after it is removed.
func (g *Guard) Settle(group uint32) {
	if group < MaxGroups {
		g.backend.settle(group)
	}
}

// errNotAttached means that the mechanism is missing from a device, or runs after a foreign
// program.
var errNotAttached = errors.New("the guard is not attached")

// Hold checks that the guard is attached to the interfaces with these indexes, and keeps this
// process from detaching it until release is called. bad maps each unguarded interface to the
// reason; do not add addresses to those. Lifetime and Off accept every interface.
//
// A re-created interface normally has a new index, so it is not mistaken for the old one of the
// same name. To detect one that was re-created with the same index, call Attached after adding the
// address.
func (g *Guard) Hold(ifindexes []int) (bad map[int]error, release func()) {
	g.placing.RLock()
	return g.Attached(ifindexes), g.placing.RUnlock
}

// Attached asks the kernel which of these interfaces are unguarded now, and returns them with the
// reason.
func (g *Guard) Attached(ifindexes []int) (bad map[int]error) {
	if !g.attaches() {
		return nil
	}
	for _, i := range ifindexes {
		err := g.Covers(i)
		switch {
		case err != nil:
		case g.isClosed():
			err = errClosed
		default:
			err = g.backend.attached(i)
		}
		if err != nil {
			if bad == nil {
				bad = map[int]error{}
			}
			bad[i] = err
		}
	}
	return bad
}

// Lateness returns the longest time for which the kernel may keep answering after a deadline, not
// counting packets that are already queued. Timing that guarantees a single owner must allow for
// it. It is Unbounded for Off.
func (g *Guard) Lateness() time.Duration { return g.backend.kind().lateness() }

// AddressLifetime returns the valid lifetime that the caller must give guarded addresses, and
// refresh at a third of that interval. It is 30 s with a packet filter, 2 s with Lifetime, and 0
// (unlimited) with Off.
func (g *Guard) AddressLifetime() time.Duration { return g.backend.kind().addressLifetime() }

// Kind returns the mechanism in use.
func (g *Guard) Kind() Kind { return g.backend.kind() }

// SetVMAC declares that an interface carries only the virtual MAC address of a group. After the
// group's deadline, no frame leaves that interface. SetVMAC fails with Lifetime and Off.
func (g *Guard) SetVMAC(ifindex int, group uint32) error {
	if group >= MaxGroups {
		return fmt.Errorf("guard: vmac: group %d is out of range 0 to %d", group, MaxGroups-1)
	}
	if !g.backend.vmacSupported() {
		return fmt.Errorf("guard: vmac: not supported by %s", g.Kind())
	}
	g.attaching.Lock()
	defer g.attaching.Unlock()
	if g.isClosed() {
		return errClosed
	}
	link, err := g.nl.LinkByIndex(ifindex)
	if err != nil {
		return fmt.Errorf("guard: vmac: interface %d: %w", ifindex, err)
	}
	g.vmacs[ifindex] = group
	dev := device{index: ifindex, name: link.Attrs().Name, group: group, vmac: true}
	c, err := g.ensure(dev)
	g.record(dev, c, err)
	if err != nil {
		return fmt.Errorf("guard: vmac: %s: %w", dev.name, err)
	}
	return nil
}

// ensure attaches to one device, from any thread.
func (g *Guard) ensure(dev device) (c change, err error) {
	err = g.ns.do(func() error {
		c, err = g.backend.ensure(dev)
		return err
	})
	return c, err
}

var errClosed = errors.New("guard is closed")

func (g *Guard) isClosed() bool {
	g.state.Lock()
	defer g.state.Unlock()
	return g.closed
}

// ErrAddressLeft means that an armed address is still on an interface, so the guard that silences
// it was left in place.
var ErrAddressLeft = errors.New("the guard stays in place until the address is removed")

// Close removes the guard from the kernel, but see Options.KeepIdleLinks. Call it after Run has returned.
//
// If an armed address is still on an interface, Close instead leaves the guard in place and shut,
// as a crash would, for the next Open or Cleanup to find. It then returns an error that wraps
// ErrAddressLeft and names the address.
func (g *Guard) Close() error {
	g.state.Lock()
	was := g.closed
	g.closed = true
	g.state.Unlock()
	if was {
		return nil
	}
	g.closeListeners(func(*listener) bool { return true })
	g.attaching.Lock() // Lock order: attaching before arming.
	defer g.attaching.Unlock()
	g.placing.Lock()
	defer g.placing.Unlock()
	g.arming.Lock()
	defer g.arming.Unlock()
	defer g.release()
	if left := stillThere(g.nl, slices.Concat(slices.Collect(maps.Keys(g.armed)), g.old)); len(left) > 0 {
		g.shut()
		g.backend.abandon()
		return fmt.Errorf("guard: close: %v still on an interface: %w", left, ErrAddressLeft)
	}
	err := g.backend.close()
	if len(g.old) > 0 {
		err = errors.Join(err, g.removeOthers(g.Kind()))
		g.old = nil
	}
	if err != nil {
		return fmt.Errorf("guard: close: %w", err)
	}
	return nil
}

// shut sets the deadline of every group with an armed address to 0 and waits until the kernel
// enforces that. The caller holds arming.
func (g *Guard) shut() {
	groups := map[uint32]bool{}
	for _, group := range g.armed {
		if group < MaxGroups {
			groups[group] = true
			g.backend.setDeadline(group, 0)
		}
	}
	for group := range groups {
		g.backend.settle(group)
	}
}

// release closes the process's descriptors.
func (g *Guard) release() {
	if g.nl != nil {
		g.nl.Close()
	}
	if g.lockFD >= 0 {
		unix.Close(g.lockFD)
	}
	if g.ns != nil {
		g.ns.close()
	}
}
