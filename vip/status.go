package vip

import (
	"net/netip"
	"slices"
	"time"
)

// Status is the state of a Holding at one instant.
type Status struct {
	// Group is the number of the Holding's gate in the guard.
	Group uint32
	// Own and Term come from the latest Wanted. Applied is false until the Keeper has processed it.
	Own     bool
	Term    uint64
	Applied bool
	// Addresses lists the wanted addresses in order, then those that are no longer wanted but still
	// in the kernel.
	Addresses []AddressStatus
	// NotRemoved counts the addresses that must leave the kernel but cannot be deleted. Alert on
	// any value above 0. The Keeper retries at least once a second.
	NotRemoved int
	// Err reports problems of the whole Keeper or Holding: the kernel cannot be watched, the guard
	// refuses entries, or the journal cannot be written.
	Err error
	Counters
}

// Counters are the cumulative counts of a Holding.
type Counters struct {
	// Announced4 and Announced6 count the announcements sent. AnnounceErrors counts failed ones.
	Announced4     uint64
	Announced6     uint64
	AnnounceErrors uint64
	// Added and Removed count the addresses added to and removed from the kernel.
	Added   uint64
	Removed uint64
	// Readded counts the addresses that were restored after another program removed them, or after
	// they were lost with their link.
	Readded uint64
	// AddFailures and DeleteFailures are failed attempts. A failed delete is the most
	// serious error of this package.
	AddFailures    uint64
	DeleteFailures uint64
}

// AddressStatus is the state of one address.
type AddressStatus struct {
	Address
	// Wanted is false for an address that was removed from the list but is still there.
	Wanted bool
	State  State
	// Present is true while the Keeper has the address in the kernel, whatever the State.
	Present bool
	// Foreign is a copy that other software has configured on the link, or invalid. Silent is true
	// if the guard has armed that copy, so that it answers only during the group's lease.
	Foreign netip.Prefix
	Silent  bool
	// Mute is the reason why the kernel does not use the foreign copy, or empty.
	Mute string
	// Unguarded is true if the address waits for the guard to attach to its link, not for the
	// lease.
	Unguarded bool
	// Since is when State began.
	Since time.Duration
	// Announced counts the announcements sent. LastAnnounced is the time of the latest, or 0.
	Announced     uint64
	LastAnnounced time.Duration
	// Readded counts as in Counters.
	Readded uint64
	// Defended counts the announcements that answered another machine's claims.
	Defended uint64
	// Contested is true if another program keeps removing the address. Why has the details.
	Contested bool
	// Why explains State if there is a problem.
	Why string
	// DeleteFailures counts consecutive failed deletions. It is 0 if no deletion is outstanding.
	DeleteFailures int
	// Err is the last error of adding, refreshing or deleting; nil once it succeeds.
	Err error
	// AnnounceErr is the error of the last announcement, or nil if it was sent. AnnounceFailures
	// counts consecutive failures; the frames of one burst count once.
	AnnounceErr      error
	AnnounceFailures int
}

// Up reports whether the address answers on this node under its lease, either because the Keeper
// added it or because a foreign copy serves it.
func (a AddressStatus) Up() bool { return a.Present || a.State == StateBorrowed }

// Status returns the current state of all Holdings.
func (k *Keeper) Status() []Status {
	k.mu.Lock()
	holdings := slices.Clone(k.holdings)
	k.mu.Unlock()
	all := make([]Status, 0, len(holdings))
	for _, h := range holdings {
		all = append(all, h.Status())
	}
	return all
}

// Status returns the current state of the Holding.
func (h *Holding) Status() Status {
	h.k.mu.Lock()
	n := len(h.entries)
	h.k.mu.Unlock()
	// Allocate without the lock, which a takeover of a thousand addresses needs.
	addrs := make([]AddressStatus, 0, n)
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	s := Status{
		Group:     h.gate.group,
		Own:       h.wanted.Own,
		Term:      h.wanted.Term,
		Applied:   h.applied == h.seq,
		Err:       h.err(),
		Counters:  h.counters,
		Addresses: addrs,
	}
	for _, e := range h.entries {
		if e.retry.deleteFailures > 0 {
			s.NotRemoved++
		}
		s.Addresses = append(s.Addresses, e.status())
	}
	return s
}

// HasUp reports whether an address that matches is Up. Unlike Status, it copies nothing. matches must not block.
func (h *Holding) HasUp(matches func(netip.Addr) bool) bool {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	return slices.ContainsFunc(h.entries, func(e *entry) bool { return matches(e.ip()) && e.status().Up() })
}

// status is called with mu held.
func (e *entry) status() AddressStatus {
	return AddressStatus{
		Address:        e.want,
		Wanted:         e.listed,
		State:          e.report.state,
		Present:        e.kernel.placed,
		Foreign:        e.foreign.prefix,
		Silent:         e.foreign.silent,
		Mute:           e.foreign.mute,
		Unguarded:      e.report.noGuard,
		Since:          e.report.since,
		Announced:      e.announce.result.sent,
		LastAnnounced:  e.announce.result.sentAt,
		Readded:        e.lost.readded,
		Contested:      e.lost.removals.contested,
		Defended:       e.defence.count,
		Why:            e.report.why,
		DeleteFailures: e.retry.deleteFailures,
		Err:            e.retry.lastErr,
		AnnounceErr:    e.announce.result.err,

		AnnounceFailures: e.announce.result.failures,
	}
}

// Changed returns a channel that is closed when the state of an address changes, or when the Keeper
// has processed the latest Wanted. Call it before Status, so that no change is missed. A change of
// the counters alone does not close it.
func (h *Holding) Changed() <-chan struct{} {
	h.k.mu.Lock()
	defer h.k.mu.Unlock()
	return h.changed
}
