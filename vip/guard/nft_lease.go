package guard

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

const (
	// ticketLife limits the time between reading the clock and the kernel starting the timeout
	// calculated from that reading. Each lease is shortened by the same amount, so it never expires
	// late.
	ticketLife = 40 * time.Millisecond
	// ticketTries is the number of tickets tried before a write fails.
	ticketTries = 4
	// leaseChunk is the number of groups per transaction. The kernel acknowledges every message
	// into a socket buffer of limited size.
	leaseChunk = 16
)

// writeDirty writes the latest deadlines to the kernel. Groups that could not be written stay
// dirty.
func (b *nftBackend) writeDirty() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var shut, open []uint32
	requests := map[uint32]uint64{} // the settle requests that this write completes
	for i := range b.dirty {
		if !b.dirty[i].Swap(false) {
			continue
		}
		group := uint32(i)
		// Read the request before the deadline, which was stored before the request was made.
		requests[group] = b.settleRequested[i].Load()
		if !b.groups[group] {
			continue // Nothing was ever armed; arm marks the group dirty again.
		}
		if time.Duration(b.deadlines[i].Load())-b.now() <= ticketLife {
			shut = append(shut, group)
		} else {
			open = append(open, group)
		}
	}
	var errs []error
	write := func(groups []uint32, fn func([]uint32) error) {
		for start := 0; start < len(groups); start += leaseChunk {
			part := groups[start:min(start+leaseChunk, len(groups))]
			err := fn(part)
			if errors.Is(err, unix.ENOENT) && b.tableMissing() {
				if err = b.restore("table missing"); err == nil {
					err = fn(part)
				}
			}
			if err != nil {
				errs = append(errs, err)
				for _, g := range part {
					b.dirty[g].Store(true)
					delete(requests, g)
				}
			}
		}
	}
	write(shut, b.shutLeases)
	if len(shut) > 0 && len(open) > 0 {
		// A caller that waits for silence need not wait for other groups' renewals.
		b.acknowledge(requests, shut)
	}
	write(open, b.openLeases)
	b.acknowledge(requests, slices.Collect(maps.Keys(requests)))
	return errors.Join(errs...)
}

// leaseElements returns the elements of a lease, one per protocol.
func leaseElements(timeout time.Duration) []nftables.SetElement {
	var out []nftables.SetElement
	for _, proto := range []uint16{unix.ETH_P_IP, unix.ETH_P_ARP, unix.ETH_P_IPV6} {
		out = append(out, nftables.SetElement{Key: be16(proto), Timeout: timeout})
	}
	return out
}

// clearLease adds the removal of a lease, which may be absent, to the batch. It flushes the set.
// Deleting a missing element would fail the transaction, and an element added only to be deleted is
// visible to packets during the commit.
func (b *nftBackend) clearLease(group uint32) { b.conn.FlushSet(b.leaseSet(group)) }

// shutLeases ends the leases of the groups now.
func (b *nftBackend) shutLeases(groups []uint32) error {
	return b.transact("shut", func() error {
		for _, g := range groups {
			b.clearLease(g)
		}
		return nil
	})
}

// openLeases sets the leases of the groups to their deadlines.
//
// Timeouts are relative. If the daemon is stopped between reading the clock and sending, or waits
// for the nftables lock, the lease would expire too late. So the daemon first adds a ticket, an
// element that lives for ticketLife. It then reads the clock, and deletes the ticket in the
// transaction that sets the leases. An expired element cannot be deleted, so a late transaction
// fails as a whole.
//
// Adding an existing element silently leaves its timeout unchanged, so each lease is removed and
// added again.
func (b *nftBackend) openLeases(groups []uint32) error {
	var err error
	for range ticketTries {
		if err = b.openOnce(groups); !errors.Is(err, unix.ENOENT) || b.tableMissing() {
			return err
		}
	}
	return fmt.Errorf("nft: %d transactions took longer than %v each: %w", ticketTries, ticketLife, err)
}

func (b *nftBackend) openOnce(groups []uint32) error {
	key, err := b.drawTicket()
	if err != nil {
		return err
	}
	now := b.now()
	return b.transact("set leases", func() error {
		if err := b.conn.SetDeleteElements(timeoutSet(b.table, "ticket"), []nftables.SetElement{{Key: key}}); err != nil {
			return err
		}
		for _, g := range groups {
			b.clearLease(g)
			left := (time.Duration(b.deadlines[g].Load()) - now - ticketLife).Truncate(time.Millisecond)
			if left <= 0 {
				continue
			}
			if err := b.conn.SetAddElements(b.leaseSet(g), leaseElements(left)); err != nil {
				return err
			}
		}
		return nil
	})
}

// drawTicket adds a new ticket to the kernel and returns its key.
func (b *nftBackend) drawTicket() ([]byte, error) {
	b.ticket++
	key := be16(b.ticket)
	err := b.transact("draw ticket", func() error {
		return b.conn.SetAddElements(timeoutSet(b.table, "ticket"), []nftables.SetElement{{Key: key, Timeout: ticketLife}})
	})
	return key, err
}

// selfTest checks that this kernel can set, extend and end a lease, and that an expired ticket
// fails a transaction.
func (b *nftBackend) selfTest() error {
	const group = MaxGroups - 1
	defer b.deadlines[group].Store(0)
	if err := b.transact("self-test", func() error { return b.addGate(group) }); err != nil {
		return err
	}
	last := time.Duration(0)
	for _, ahead := range []time.Duration{10 * time.Second, 20 * time.Second} {
		b.deadlines[group].Store(int64(b.now() + ahead))
		if err := b.openLeases([]uint32{group}); err != nil {
			return err
		}
		left, err := b.leaseLeft(group)
		if err != nil {
			return err
		}
		if left <= last || left > ahead {
			return fmt.Errorf("nft: self-test: a lease of %v expires in %v", ahead, left)
		}
		last = left
	}
	if err := b.shutLeases([]uint32{group}); err != nil {
		return err
	}
	if left, err := b.leaseLeft(group); err != nil || left != 0 {
		return fmt.Errorf("nft: self-test: a lease that was shut expires in %v (%v)", left, err)
	}
	if err := b.testTicket(); err != nil {
		return err
	}
	return b.transact("self-test", func() error {
		c := &nftables.Chain{Name: gateChain(group), Table: b.table}
		b.conn.FlushChain(c)
		b.conn.DelChain(c)
		b.conn.DelSet(b.leaseSet(group))
		b.conn.DelSet(b.twinSet(group))
		return nil
	})
}

// testTicket checks that an expired ticket cannot be deleted. The kernel counts timeouts in
// jiffies, so a ticket can outlive its time while the CPU that counts them is stalled, as a virtual
// CPU may be. The test therefore fails only if every ticket is accepted.
func (b *nftBackend) testTicket() error {
	more := 5 * time.Millisecond
	for range ticketTries {
		key, err := b.drawTicket()
		if err != nil {
			return err
		}
		time.Sleep(ticketLife + more)
		more *= 4
		err = b.transact("self-test", func() error {
			return b.conn.SetDeleteElements(timeoutSet(b.table, "ticket"), []nftables.SetElement{{Key: key}})
		})
		if errors.Is(err, unix.ENOENT) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("nft: self-test: delete an expired ticket: %w", err)
		}
	}
	return errors.New("nft: self-test: expired tickets were accepted")
}

// leaseLeft returns the shortest time left among the elements of a lease, 0 if
// there are none.
func (b *nftBackend) leaseLeft(group uint32) (time.Duration, error) {
	if err := b.connect(); err != nil {
		return 0, err
	}
	elems, err := b.conn.GetSetElements(b.leaseSet(group))
	if err != nil {
		b.disconnect()
		return 0, fmt.Errorf("nft: read lease: %w", err)
	}
	left := time.Duration(0)
	for i, e := range elems {
		if i == 0 || e.Expires < left {
			left = e.Expires
		}
	}
	return left, nil
}
