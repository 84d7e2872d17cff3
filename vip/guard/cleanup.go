package guard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/wait"
)

// Leftovers is the kernel state that dead processes of an instance left in this network namespace. It
// holds the instance lock, so no guard of the instance can be opened until Close.
type Leftovers struct {
	opts   Options
	one    string // the instance to remove; "" for all
	ns     *netNS
	nl     *netlink.Handle
	lockFD int
}

// OpenLeftovers locks an instance's leftover state without changing it.
//
// Options.Instance limits Remove to one instance; "" means all. Options.PinDir adds a location to
// search for pins. Options.Leftovers has the same meaning as for Open. OpenLeftovers returns ErrInUse if a
// process of the instance exists, even a stopped one.
func OpenLeftovers(opts Options) (_ *Leftovers, err error) {
	r := &Leftovers{one: opts.Instance, lockFD: -1}
	if err := opts.complete(); err != nil {
		return nil, err
	}
	r.opts = opts
	defer func() {
		if err != nil {
			r.Close()
		}
	}()
	if r.ns, err = currentNetNS(); err != nil {
		return nil, err
	}
	if r.lockFD, err = lockInstance(r.ns, opts.Instance); err != nil {
		return nil, err
	}
	if r.nl, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return nil, fmt.Errorf("open rtnetlink: %w", err)
	}
	return r, nil
}

// Close releases the instance lock.
func (r *Leftovers) Close() {
	if r.nl != nil {
		r.nl.Close()
	}
	if r.lockFD >= 0 {
		unix.Close(r.lockFD)
	}
	if r.ns != nil {
		r.ns.close()
	}
}

// expiryPoll is how often Await checks whether the address lifetimes have expired.
const expiryPoll = 20 * time.Millisecond

// Await returns when the leases of the dead process have expired. Until then the kernel is entitled
// to answer. Removing the addresses earlier would only make clients wait, because no other node can
// take over before the lease expires.
//
// longest is the longest time that a lease can last from now. Await never waits longer, and it
// waits that long if it finds a guard whose deadlines it cannot read. If the addresses are guarded
// only by their lifetime, it waits until they are gone. It returns early, with an error, only if
// ctx ends.
func (r *Leftovers) Await(ctx context.Context, longest time.Duration) error {
	end := r.opts.Now() + longest
	e := survey(r.nl, r.ns, r.opts.PinDir, r.opts.Instance, r.opts.Now)
	if e.guarded {
		if len(stillThere(r.nl, slices.Concat(e.addrs, r.opts.Leftovers))) == 0 {
			return nil
		}
		if e.unread == nil {
			end = min(end, e.until)
		}
		return wait.Sleep(ctx, end-r.opts.Now())
	}
	end = min(end, r.opts.Now()+soleLifetime+lifetimeSlack)
	for r.opts.Now() < end && r.expiring() {
		if err := wait.Sleep(ctx, expiryPoll); err != nil {
			return err
		}
	}
	return nil
}

// expiring reports whether a leftover address has the short lifetime of the Lifetime guard.
func (r *Leftovers) expiring() bool {
	list, err := listAddresses(r.nl, nil)
	return err == nil && slices.ContainsFunc(list, func(a netlink.Addr) bool {
		ip, ok := onLink(a.IP, a.LinkIndex)
		there := map[netip.Addr]bool{ip: true}
		return ok && time.Duration(a.ValidLft)*time.Second <= soleLifetime &&
			slices.ContainsFunc(r.opts.Leftovers, func(left netip.Addr) bool { return len(among(there, left)) > 0 })
	})
}

// Remove is like Cleanup, for these leftovers.
func (r *Leftovers) Remove() error {
	return cleanup(r.opts, r.one, r.ns, r.nl, map[string]bool{r.opts.Instance: true})
}

// Cleanup removes everything that the guards of dead processes left in the caller's network
// namespace: pinned links and maps, filters, qdiscs and tables. It needs no other state.
//
// Options.Instance limits it to one instance; "" means all. Options.PinDir adds a location to
// search for pins. Options.Leftovers and KeepIdleLinks have the same meaning as for Open. Other
// options are ignored.
//
// Cleanup skips two things and reports them after it has removed the rest. The guard of a process
// that still exists, even a stopped one, gives ErrInUse. The guard of an address that is still on
// an interface gives ErrAddressLeft, so remove the addresses first.
func Cleanup(opts Options) error {
	one := opts.Instance
	if err := opts.complete(); err != nil {
		return err
	}
	ns, err := currentNetNS()
	if err != nil {
		return err
	}
	defer ns.close()
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open rtnetlink: %w", err)
	}
	defer nl.Close()
	return cleanup(opts, one, ns, nl, map[string]bool{})
}

// cleanup implements Cleanup. held lists the instances that the caller has already locked.
func cleanup(opts Options, one string, ns *netNS, nl *netlink.Handle, held map[string]bool) error {
	var locked []int
	defer func() {
		for _, fd := range locked {
			unix.Close(fd)
		}
	}()
	var errs []error
	may := map[string]bool{}
	match := func(instance string) bool {
		if one != "" && instance != one {
			return false
		}
		if ok, seen := may[instance]; seen {
			return ok
		}
		may[instance] = false
		if !held[instance] {
			fd, err := lockInstance(ns, instance)
			if err != nil {
				errs = append(errs, err)
				return false
			}
			locked = append(locked, fd)
		}
		e := survey(nl, ns, opts.PinDir, instance, opts.Now)
		if left := stillThere(nl, slices.Concat(e.addrs, opts.Leftovers)); len(left) > 0 {
			errs = append(errs, fmt.Errorf("guard %s: %v still on an interface: %w", instance, left, ErrAddressLeft))
			return false
		}
		may[instance] = true
		return true
	}
	errs = append(errs,
		cleanPins(opts, ns, "", match),
		removeClsact(nl, func(_ int, instance string) bool { return match(instance) }),
		cleanTables(ns, match))
	return errors.Join(errs...)
}

// cleanPins removes the pin directories of the matching instances in this namespace, except keep.
func cleanPins(opts Options, ns *netNS, keep string, match func(instance string) bool) error {
	var errs []error
	for _, b := range pinBases(opts.PinDir) {
		entries, err := os.ReadDir(b.dir)
		if err != nil {
			continue
		}
		for _, e := range entries {
			p := pinDir{path: filepath.Join(b.dir, e.Name()), parents: b.parents, mounted: b.mount}
			instance, inode, ok := splitInstanceDir(e.Name())
			// If the other namespace is gone, so are its devices, and all its links are dead.
			if !ok || p.path == keep || inode != ns.inode && !deadLinks(p.path) {
				continue
			}
			if inode == ns.inode && !match(instance) {
				continue
			}
			errs = append(errs, p.clear(opts.KeepIdleLinks && inode == ns.inode))
		}
	}
	return errors.Join(errs...)
}

// deadLinks reports whether dir has pinned links and all of them have lost their device.
func deadLinks(dir string) bool {
	paths, _ := filepath.Glob(filepath.Join(dir, "link_*"))
	for _, path := range paths {
		lk, err := link.LoadPinnedLink(path, nil)
		if err != nil {
			return false
		}
		info, err := lk.Info()
		lk.Close()
		if err != nil || info.TCX() == nil || info.TCX().Ifindex != 0 {
			return false
		}
	}
	return len(paths) > 0
}

// ifName returns the name of an interface in the calling thread's namespace, or "" if the interface
// does not exist.
func ifName(index int) string {
	i, err := net.InterfaceByIndex(index)
	if err != nil {
		return ""
	}
	return i.Name
}
