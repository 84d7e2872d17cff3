package guard

import (
	"context"
	"fmt"
	"net/netip"
	"time"
)

// A backend is one guard mechanism.
//
// setDeadline, settle, attached and cover may be called at any time, and setDeadline never blocks.
// Guard serialises arm, disarm and exempt under one lock, and ensure, detach, finish and close under
// another.
type backend interface {
	kind() Kind
	// arm puts the addresses under the group's deadline. An address that is already armed moves to
	// that group. The group may be a fence.
	arm(group uint32, addrs []netip.Addr) error
	// disarm stops guarding the addresses. It ignores addresses that are not armed.
	disarm(group uint32, addrs []netip.Addr) error
	// exempt replaces the exceptions to all fences.
	exempt(exemptions) error
	setDeadline(group uint32, sinceBoot time.Duration)
	// settle returns when the kernel enforces the group's latest deadline, or when every deadline
	// ever set for the group has passed.
	settle(group uint32)
	// attached asks the kernel whether the mechanism is attached to the device now.
	attached(ifindex int) error
	// ensure attaches to the device, or checks and repairs the attachment. The calling thread must be
	// in the guard's namespace.
	ensure(dev device) (change, error)
	// detach undoes ensure. gone means that the device no longer exists.
	detach(ifindex int, gone bool) error
	// finish is called once, after the first round of ensure.
	finish() error
	vmacSupported() bool
	// cover puts a TCP socket that is about to listen at an address under the group's deadline.
	// Call attach before the socket listens, and uncover after the socket and its connections are
	// closed.
	cover(group uint32, at netip.AddrPort) (attach func(fd int) error, uncover func() error, err error)
	drops() (Drops, error)
	// fenceDrops counts the packets that fences have dropped. It may start again from 0.
	fenceDrops() (uint64, error)
	// run does the mechanism's background work until ctx ends.
	run(ctx context.Context) error
	// close removes everything from the kernel.
	close() error
	// abandon frees the process's resources and leaves the kernel state in place, as a process exit
	// would.
	abandon()
}

// A change says what ensure had to do.
type change int

const (
	unchanged change = iota
	adopted          // taken over from an earlier process
	attached
	repaired // another program had removed it or moved ahead of it
)

func (c change) String() string {
	return [...]string{"unchanged", "adopted", "attached", "repaired"}[c]
}

// A device is an interface that the guard attaches to.
type device struct {
	index int
	name  string
	// tunnel marks a device whose packets have no Ethernet header.
	tunnel bool
	// vmac marks a device that carries only the virtual MAC address of group.
	vmac  bool
	group uint32
}

// A hook is one direction of one device.
type hook struct {
	ifindex int
	dir     direction
}

// A nullBackend filters no packets. With Lifetime, the only guard is the address lifetime, which
// the code that adds the address sets. With Off, there is no guard.
type nullBackend Kind

func (b nullBackend) kind() Kind                      { return Kind(b) }
func (nullBackend) arm(uint32, []netip.Addr) error    { return nil }
func (nullBackend) disarm(uint32, []netip.Addr) error { return nil }
func (nullBackend) setDeadline(uint32, time.Duration) {}
func (nullBackend) settle(uint32)                     {}
func (nullBackend) attached(int) error                { return nil }
func (nullBackend) ensure(device) (change, error)     { return unchanged, nil }
func (nullBackend) detach(int, bool) error            { return nil }
func (nullBackend) finish() error                     { return nil }
func (nullBackend) vmacSupported() bool               { return false }
func (nullBackend) drops() (Drops, error)             { return Drops{}, nil }
func (nullBackend) fenceDrops() (uint64, error)       { return 0, nil }
func (nullBackend) exempt(exemptions) error           { return nil }
func (nullBackend) close() error                      { return nil }
func (nullBackend) abandon()                          {}
func (nullBackend) run(ctx context.Context) error     { <-ctx.Done(); return nil }

func (b nullBackend) cover(uint32, netip.AddrPort) (func(int) error, func() error, error) {
	if Kind(b) == Lifetime {
		return nil, nil, fmt.Errorf("guard %s: %w", Lifetime, ErrNotSilenced)
	}
	return func(int) error { return nil }, func() error { return nil }, nil
}
