package vip

import (
	"net/netip"
	"time"
)

// A Guard makes the kernel enforce leases. From the deadline of an address's group on, the kernel
// neither answers for the address nor sends a frame that claims it, whatever this process does.
// Package vip/guard implements it.
//
// An IPv6 link-local address has its link's index as the zone, because it is a different address on
// each link.
type Guard interface {
	// Arm installs entries for addrs without changing the group's deadline. A new group is shut.
	// Arming an address twice is allowed.
	Arm(group uint32, addrs []netip.Addr) error
	// Disarm removes the entries of addrs. It ignores addresses that are not armed.
	Disarm(group uint32, addrs []netip.Addr) error
	// Move transfers armed addresses to another group's deadline. Each address is under one of the
	// two deadlines at all times. An address that is not armed is an error. After an error, some
	// addresses may have moved, but none is unguarded.
	Move(from, to uint32, addrs []netip.Addr) error
	// SetDeadline stores the instant at which the group goes silent; 0 means shut. It must never
	// block.
	SetDeadline(group uint32, sinceBoot time.Duration)
	// Settle returns when the kernel enforces the last stored deadline. It may wait, but at most
	// until the latest deadline ever stored.
	Settle(group uint32)
	// Hold returns the links, by index, on which the kernel would not filter frames now, with the
	// reason. No address may be added to those. The guard stays attached to the other links until
	// release is called.
	Hold(links []int) (bad map[int]error, release func())
	// Attached repeats the check of Hold, without holding anything.
	Attached(links []int) (bad map[int]error)
}

// NoGuard is a Guard that enforces nothing. It is for nodes whose guard is off, or is only the
// address lifetime.
type NoGuard struct{}

// Arm does nothing.
func (NoGuard) Arm(uint32, []netip.Addr) error { return nil }

// Disarm does nothing.
func (NoGuard) Disarm(uint32, []netip.Addr) error { return nil }

// Move does nothing.
func (NoGuard) Move(uint32, uint32, []netip.Addr) error { return nil }

// SetDeadline does nothing.
func (NoGuard) SetDeadline(uint32, time.Duration) {}

// Settle does nothing.
func (NoGuard) Settle(uint32) {}

// Hold accepts every link.
func (NoGuard) Hold([]int) (map[int]error, func()) { return nil, func() {} }

// Attached accepts every link.
func (NoGuard) Attached([]int) map[int]error { return nil }
