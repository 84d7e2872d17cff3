// Package stopbudget has the time limits of a stopping daemon, so that their sum can be held against
// what a service manager allows. docs/timing.md describes them for operators.
package stopbudget

import "time"

// The hand-over comes first. These limits add up.
const (
	// Together is how long an owner serves on, to see whether its standbys stop too. A VRRP backup with the
	// default settings waits that long after its master has resigned.
	Together = 600 * time.Millisecond
	// Slot is the wait for the hand-overs of other groups.
	Slot = 3 * time.Second
	// Release is the wait for the deletion of addresses that no guard silences.
	Release = 2 * time.Second
	// The transfer may take one heartbeat timeout, but at least MinTransfer and at most Transfer.
	MinTransfer, Transfer = 500 * time.Millisecond, 3 * time.Second
	// Successor is the wait for the new owner's history entry.
	Successor = 500 * time.Millisecond
)

// These waits follow, side by side.
const (
	// Drain is for open connections. It also applies to the stop of a tracked service.
	Drain = 25 * time.Second
	// DefaultDrain replaces Drain unless an operator has asked for draining, because a stopping daemon
	// cannot take over again. A restart takes keepalived out for as long.
	DefaultDrain = 3600 * time.Millisecond
	// Provider is for a cloud provider's move.
	Provider = 20 * time.Second
	// A node of a pair waits PeerCatchUp for its peer's log, and then PeerConfirm until the peer has the third vote.
	PeerCatchUp, PeerConfirm = 10 * time.Second, 2 * time.Second
	// Drivers is for the announcers' release of the addresses.
	Drivers = 5 * time.Second
	// LastReport is for telling the owner of this node's stop.
	LastReport = Together / 2
)

// The commands and the log come last.
const (
	// Hooks is the wait for notify_stop, which then goes on alone. It includes RunningHook, for a command of an earlier state.
	Hooks, RunningHook = 12 * time.Second, 4 * time.Second
	// LastAnswer is for telling the successor that a shared disk is unmounted.
	LastAnswer = 500 * time.Millisecond
	// Script is the default of shutdown_script_timeout.
	Script = 10 * time.Second
	// Flush is the wait for the reader of the log.
	Flush = 2 * time.Second
)

const (
	handOver = Together + Slot + Release + Transfer + Successor
	// Total is the longest stop of the daemon.
	Total = handOver + max(Drain, Provider, PeerCatchUp+PeerConfirm, Drivers, LastReport) + Hooks + LastAnswer + Script + Flush
	// Allowed is the limit in the shipped unit, manifests and pages.
	Allowed = 60 * time.Second
)

const (
	// ServiceMove is how long the stop of a tracked service waits for the addresses to move.
	ServiceMove = 2 * time.Second
	// Turn is the part of Drain that a restart leaves to another node whose stop waits for it.
	Turn = 5 * time.Second
	// Service is the longest wait of such a stop.
	Service = ServiceMove + max(Drain, Provider)
)

// spare covers the time between the signal and the start of the stop, and the exit itself.
const spare = 3 * time.Second

// DiskHooks replaces Hooks while a shared disk is held. It counts from the start of the stop, and is all that the
// later steps leave of Allowed. script is the limit of shutdown_script, or 0 without one.
func DiskHooks(script time.Duration) time.Duration {
	return Allowed - spare - LastAnswer - script - Flush
}
