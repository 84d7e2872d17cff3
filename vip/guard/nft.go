package guard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/wait"
)

const nftTablePrefix = "raftvip_"

func nftTableName(instance string) string { return nftTablePrefix + instance }

// nftWriteRetry is the delay before a failed write of the leases is retried.
const nftWriteRetry = 5 * time.Millisecond

// nftBuffer is the size of the socket's buffers. A rebuild sends the whole table as one datagram, and
// the kernel queues all acknowledgements before the first is read. Unused space costs no memory.
const nftBuffer = 16 << 20

// An nftBackend guards with an nftables table of family netdev, whose egress hook is documented
// since Linux 5.16. A lease is a set element with a timeout.
type nftBackend struct {
	ns      *netNS
	table   *nftables.Table
	now     func() time.Duration
	log     *slog.Logger
	damaged func(what string)

	// deadlines are the wanted deadlines, by group. dirty means that the kernel may have a
	// different one. latest is the latest deadline ever wanted; after it, the kernel has no lease
	// left. setDeadline touches only these fields and wake.
	deadlines [MaxGroups]atomic.Int64
	latest    [MaxGroups]atomic.Int64
	dirty     [MaxGroups]atomic.Bool
	wake      chan struct{}
	writer    chan struct{} // closed when the writer has exited
	quit      chan struct{} // closed to stop the writer
	once      sync.Once

	// settleRequested counts the calls of settle, by group. settleDone is the highest of those
	// numbers after which the wanted deadline was written to the kernel. settled is closed and
	// replaced whenever settleDone grows.
	settleRequested [MaxGroups]atomic.Uint64
	settleDone      [MaxGroups]atomic.Uint64
	settledMu       sync.Mutex
	settled         chan struct{}

	mu       sync.Mutex // protects the following fields and the connection
	conn     *nftables.Conn
	socket   *netlink.Conn // the socket of conn
	armed    map[netip.Addr]uint32
	groups   map[uint32]bool // groups that have a gate
	sockets  []*covered      // the sockets in the guard_sockets chain
	devs     map[int]string  // interface -> name, as in the base chains
	vmacs    map[int]uint32  // interface -> group of its virtual MAC, as in the base chains
	links    map[int]device  // interface -> its description in the other rules
	exempted exemptions
	ticket   uint16
}

// openNFT creates the table with the inherited addresses silenced, replacing the table of an
// earlier process. It then tests that timeouts work.
func openNFT(ns *netNS, opts Options, log *slog.Logger, damaged func(string), inherited []netip.Addr, fenced map[netip.Addr]int) (*nftBackend, error) {
	b := &nftBackend{
		ns:      ns,
		table:   &nftables.Table{Family: nftables.TableFamilyNetdev, Name: nftTableName(opts.Instance)},
		now:     opts.Now,
		log:     log,
		damaged: damaged,
		wake:    make(chan struct{}, 1),
		writer:  make(chan struct{}),
		quit:    make(chan struct{}),
		settled: make(chan struct{}),
		armed:   map[netip.Addr]uint32{},
		groups:  map[uint32]bool{},
		devs:    map[int]string{},
		vmacs:   map[int]uint32{},
		links:   map[int]device{},
	}
	for a, link := range fenced {
		b.armed[a] = fenceFlag | fenceRouting | uint32(link)
	}
	for _, a := range inherited {
		b.armed[a] = slotInherited
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.takeOver(); err != nil {
		b.disconnect()
		return nil, err
	}
	if err := b.selfTest(); err != nil {
		if len(inherited) > 0 {
			b.disconnect() // Keep the table: it silences them, as the earlier table did.
			return nil, err
		}
		return nil, errors.Join(err, b.destroy())
	}
	go b.write()
	return b, nil
}

func (b *nftBackend) kind() Kind { return NFT }

// flush sends the batch as one transaction. After an error it drops the connection, which may still
// hold unread acknowledgements.
func (b *nftBackend) flush(what string) error {
	if err := b.conn.Flush(); err != nil {
		b.disconnect()
		return fmt.Errorf("nft: %s: %w", what, err)
	}
	return nil
}

// connect opens the connection if there is none.
func (b *nftBackend) connect() error {
	if b.conn != nil {
		return nil
	}
	return b.ns.do(func() error {
		c, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(s *netlink.Conn) error {
			b.socket = s
			return errors.Join(s.SetReadBuffer(nftBuffer), s.SetWriteBuffer(nftBuffer))
		}))
		if err != nil {
			return fmt.Errorf("nft: open netlink: %w", err)
		}
		b.conn = c
		return nil
	})
}

func (b *nftBackend) disconnect() {
	if b.conn != nil {
		b.conn.CloseLasting()
		b.conn = nil
	}
}

// transact builds and sends one transaction.
func (b *nftBackend) transact(what string, build func() error) error {
	if err := b.connect(); err != nil {
		return err
	}
	if err := build(); err != nil {
		b.disconnect() // Discard the partial batch, which the connection holds.
		return fmt.Errorf("nft: %s: %w", what, err)
	}
	return b.flush(what)
}

func (b *nftBackend) arm(group uint32, addrs []netip.Addr) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for start := 0; start < len(addrs); start += nftChunk {
		part := addrs[start:min(start+nftChunk, len(addrs))]
		err := b.armChunk(group, part)
		if errors.Is(err, unix.ENOENT) {
			if err = b.restore("table missing"); err == nil {
				err = b.armChunk(group, part)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *nftBackend) armChunk(group uint32, addrs []netip.Addr) error {
	var moved, fresh []netip.Addr
	from := map[uint32][]netip.Addr{}
	for _, a := range addrs {
		if old, ok := b.armed[a]; !ok {
			fresh = append(fresh, a)
		} else if old != group {
			moved, from[old] = append(moved, a), append(from[old], a)
		}
	}
	if len(moved)+len(fresh) == 0 {
		return nil
	}
	err := b.transact(fmt.Sprintf("arm %d addresses of group %d", len(moved)+len(fresh), group), func() error {
		if !b.groups[group] {
			if err := b.addGate(group); err != nil {
				return err
			}
		}
		for old, part := range from {
			if err := b.delAddresses(old, part); err != nil {
				return err
			}
		}
		if err := b.addAddresses(group, append(moved, fresh...)); err != nil {
			return err
		}
		return b.changeIPv6(addrs, func(armed groupsOf, a netip.Addr) { armed[a] = group })
	})
	if err != nil {
		return err
	}
	if !b.groups[group] {
		b.groups[group] = true
		b.touch(group) // An earlier deadline could not be written without the gate.
	}
	for _, a := range append(moved, fresh...) {
		b.armed[a] = group
	}
	return nil
}

func (b *nftBackend) disarm(_ uint32, addrs []netip.Addr) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for start := 0; start < len(addrs); start += nftChunk {
		err := b.disarmChunk(addrs[start:min(start+nftChunk, len(addrs))])
		if errors.Is(err, unix.ENOENT) {
			if err = b.restore("table missing"); err == nil {
				err = b.disarmChunk(addrs[start:min(start+nftChunk, len(addrs))])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *nftBackend) disarmChunk(addrs []netip.Addr) error {
	byGroup := map[uint32][]netip.Addr{}
	for _, a := range addrs {
		if group, ok := b.armed[a]; ok {
			byGroup[group] = append(byGroup[group], a)
		}
	}
	if len(byGroup) == 0 {
		return nil
	}
	err := b.transact(fmt.Sprintf("disarm %d addresses", len(addrs)), func() error {
		for group, part := range byGroup {
			if err := b.delAddresses(group, part); err != nil {
				return err
			}
		}
		return b.changeIPv6(addrs, func(armed groupsOf, a netip.Addr) { delete(armed, a) })
	})
	if err != nil {
		return err
	}
	for _, part := range byGroup {
		for _, a := range part {
			delete(b.armed, a)
		}
	}
	return nil
}

func (b *nftBackend) setDeadline(group uint32, sinceBoot time.Duration) {
	at := int64(max(sinceBoot, 0))
	for {
		latest := b.latest[group].Load()
		if at <= latest || b.latest[group].CompareAndSwap(latest, at) {
			break
		}
	}
	b.deadlines[group].Store(at)
	b.touch(group)
}

// touch asks the writer to write the deadline of a group.
func (b *nftBackend) touch(group uint32) {
	if group >= MaxGroups {
		return // Inherited and fenced addresses have no deadline.
	}
	b.dirty[group].Store(true)
	wait.Notify(b.wake)
}

// settle waits for the writer, which may be waiting for other programs' transactions. It waits at
// most until the kernel's lease expires by itself.
func (b *nftBackend) settle(group uint32) {
	left := func() time.Duration { return time.Duration(b.latest[group].Load()) - b.now() }
	if left() <= 0 {
		return
	}
	request := b.settleRequested[group].Add(1)
	b.touch(group)
	for {
		b.settledMu.Lock()
		settled := b.settled
		b.settledMu.Unlock()
		wait := left()
		if b.settleDone[group].Load() >= request || wait <= 0 {
			return
		}
		timer := time.NewTimer(wait)
		select {
		case <-settled:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// acknowledge completes the settle requests of groups, whose deadlines were written to the kernel
// after those requests were made.
func (b *nftBackend) acknowledge(requests map[uint32]uint64, groups []uint32) {
	advanced := false
	for _, group := range groups {
		if n, ok := requests[group]; ok && b.settleDone[group].Swap(n) != n {
			advanced = true
		}
	}
	if !advanced {
		return
	}
	b.settledMu.Lock()
	close(b.settled)
	b.settled = make(chan struct{})
	b.settledMu.Unlock()
}

// write is the writer goroutine. It writes each group's latest deadline to the kernel until quit is
// closed.
func (b *nftBackend) write() {
	defer close(b.writer)
	retry := time.NewTimer(0)
	defer retry.Stop()
	failing := false
	for {
		select {
		case <-b.quit:
			b.writeDirty() // A final deadline of 0 must not be lost.
			return
		case <-b.wake:
		case <-retry.C:
		}
		err := b.writeDirty()
		if err != nil {
			retry.Reset(nftWriteRetry)
		}
		if (err != nil) != failing {
			failing = err != nil
			if failing {
				b.log.Error("guard cannot write leases; the addresses will stop answering", "err", err)
			} else {
				b.log.Info("guard writes leases again")
			}
		}
	}
}

func (b *nftBackend) stopWriter() {
	b.once.Do(func() { close(b.quit) })
	<-b.writer
}

func (b *nftBackend) run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// attached checks the device's two base chains, which are bound to the device's name.
func (b *nftBackend) attached(ifindex int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, ok := b.devs[ifindex]
	if !ok {
		return errNotAttached
	}
	now := ""
	if err := b.ns.do(func() error { now = ifName(ifindex); return nil }); err != nil {
		return err
	}
	if now != name {
		return fmt.Errorf("%w: interface %d was renamed from %q to %q", errNotAttached, ifindex, name, now)
	}
	return b.hooked(ifindex)
}

func (b *nftBackend) ensure(dev device) (change, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, known := b.devs[dev.index]
	group, vmac := b.vmacs[dev.index]
	same := name == dev.name && vmac == dev.vmac && group == dev.group
	if same && b.hooked(dev.index) == nil {
		return unchanged, nil // without listing the chains of all other devices
	}
	have, err := b.chains()
	if err != nil {
		return unchanged, err
	}
	complete := have[inChain(dev.index)] && have[outChain(dev.index)]
	if complete {
		// A failed query is no reason to replace the chains: that may let a packet through.
		if err := b.hooked(dev.index); errors.Is(err, errNotAttached) {
			complete = false
		} else if err != nil {
			return unchanged, err
		}
	}
	if complete && same {
		return unchanged, nil
	}
	b.links[dev.index] = dev
	if len(have) == 0 {
		if err := b.restore("table missing"); err != nil {
			return unchanged, err
		}
		if _, known = b.devs[dev.index]; known && same {
			return repaired, nil
		}
		if have, err = b.chains(); err != nil {
			return unchanged, err
		}
	}
	err = b.transact("attach to "+dev.name, func() error {
		if dev.vmac && !b.groups[dev.group] {
			if err := b.addGate(dev.group); err != nil {
				return err
			}
		}
		b.delDevice(dev.index, have)
		b.addDevice(dev)
		return b.writeLinkRules(dev.index)
	})
	if err != nil {
		return unchanged, err
	}
	b.devs[dev.index] = dev.name
	delete(b.vmacs, dev.index)
	if dev.vmac {
		b.vmacs[dev.index] = dev.group
		if !b.groups[dev.group] {
			b.groups[dev.group] = true
			b.touch(dev.group)
		}
	}
	if known && same {
		return repaired, nil
	}
	return attached, nil
}

func (b *nftBackend) detach(ifindex int, _ bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.devs[ifindex]; !ok {
		return nil
	}
	delete(b.devs, ifindex)
	delete(b.links, ifindex)
	delete(b.vmacs, ifindex)
	have, err := b.chains() // The kernel may have removed them with the device.
	if err != nil {
		return err
	}
	return b.transact("detach", func() error {
		if len(have) == 0 {
			return nil
		}
		b.delDevice(ifindex, have)
		return b.writeLinkRules(ifindex)
	})
}

func (b *nftBackend) finish() error       { return nil }
func (b *nftBackend) vmacSupported() bool { return true }

func (b *nftBackend) close() error {
	b.stopWriter()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.destroy()
}

func (b *nftBackend) abandon() {
	b.stopWriter()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.disconnect()
}

// destroy deletes the table.
func (b *nftBackend) destroy() error {
	err := b.transact("delete table", func() error {
		b.conn.AddTable(b.table) // So that deleting cannot fail where it is missing.
		b.conn.DelTable(b.table)
		return nil
	})
	b.disconnect()
	return err
}

// withNFT calls fn with a new connection in the namespace.
func withNFT(ns *netNS, fn func(c *nftables.Conn) error) error {
	var c *nftables.Conn
	err := ns.do(func() (err error) {
		c, err = nftables.New(nftables.AsLasting())
		return err
	})
	if err != nil {
		return fmt.Errorf("nft: open netlink: %w", err)
	}
	defer c.CloseLasting()
	return fn(c)
}

// cleanTables deletes the tables of instances that match.
func cleanTables(ns *netNS, match func(instance string) bool) error {
	return withNFT(ns, func(c *nftables.Conn) error {
		tables, err := c.ListTablesOfFamily(nftables.TableFamilyNetdev)
		if err != nil {
			return ignoreMissing(fmt.Errorf("nft: list tables: %w", err))
		}
		for _, t := range tables {
			if inst, ok := strings.CutPrefix(t.Name, nftTablePrefix); ok && match(strings.TrimSuffix(inst, interimSuffix)) {
				c.DelTable(t)
			}
		}
		if err := c.Flush(); err != nil {
			return ignoreMissing(fmt.Errorf("nft: delete tables: %w", err))
		}
		return nil
	})
}

// ignoreMissing drops errors that mean that nftables is unavailable or the object does not exist.
func ignoreMissing(err error) error {
	for _, none := range []error{unix.ENOENT, unix.EOPNOTSUPP, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT, unix.EINVAL} {
		if errors.Is(err, none) {
			return nil
		}
	}
	return err
}

// nftResidue returns the entries in the table of an earlier process, and the remaining time
// of its longest lease.
func nftResidue(ns *netNS, table string) (addrs groupsOf, left time.Duration, found bool, err error) {
	addrs = groupsOf{}
	err = withNFT(ns, func(c *nftables.Conn) error {
		tables, err := c.ListTablesOfFamily(nftables.TableFamilyNetdev)
		if err != nil {
			return ignoreMissing(fmt.Errorf("nft: list tables: %w", err))
		}
		for _, t := range tables {
			if t.Name != table {
				continue
			}
			found = true
			sets, err := c.GetSets(t)
			if err != nil {
				return ignoreMissing(fmt.Errorf("nft: list sets: %w", err))
			}
			for _, s := range sets {
				// The sets of earlier releases have no suffix.
				name, lease := strings.TrimSuffix(s.Name, liveSuffix), strings.HasPrefix(s.Name, leasePrefix)
				if _, ok := addressKeys[name]; !ok && !lease {
					continue
				}
				elems, err := c.GetSetElements(s)
				if err != nil {
					return ignoreMissing(fmt.Errorf("nft: read %s: %w", s.Name, err))
				}
				for _, e := range elems {
					if lease {
						left = max(left, e.Expires)
					} else if a, ok := nftAddr(name, e.Key); ok {
						addrs[a] = fenceIn(e)
					}
				}
			}
		}
		return nil
	})
	return addrs, left, found, err
}
