package guard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// Draining lets the TCP connections to an address outlive a planned move. The zero value means that
// no connection drains. DESIGN.md has the verdicts.
type Draining struct {
	// Link is the index of the interface that reaches the other nodes, and MAC is its address.
	Link int
	MAC  [6]byte
	// Until FinishUntil, on CLOCK_BOOTTIME, this node serves its connections without a lease. It relays
	// other segments, and every SYN, to Successor. Its own programs still reach the address here.
	Successor   [6]byte
	FinishUntil time.Duration
	// Until ResetUntil, this node sends resets without a lease. That lets no packet in.
	ResetUntil time.Duration
	// Source is an own address of the same family. Meanwhile it replaces the virtual address in this
	// node's ARP requests and neighbour solicitations.
	Source netip.Addr
	// Until RelayUntil, this node relays the segments of connections that it lacks to Predecessor.
	Predecessor [6]byte
	RelayUntil  time.Duration
	// Period must differ for each move to this node. A SYN of an earlier period says nothing about
	// the node that has the connection now.
	Period uint64
}

// A drainEntry is Draining as the programs read it. Each route is the start of an Ethernet header:
// the peer's address, then this node's.
type drainEntry struct {
	FinishUntil, RelayUntil, Period uint64
	Successor, Predecessor          [2][6]byte
	Source                          [16]byte
	Link, ResetUntil                uint64
}

// Offsets in drainEntry.
const (
	entryFinishUntil = 0
	entryRelayUntil  = 8
	entryPeriod      = 16
	entrySuccessor   = 24
	entryPredecessor = 36
	entrySource      = 48
	entryLink        = 64
	entryResetUntil  = 72
	entrySize        = 80
)

func (d Draining) entry() drainEntry {
	return drainEntry{
		FinishUntil: uint64(max(d.FinishUntil, 0)), RelayUntil: uint64(max(d.RelayUntil, 0)), Period: d.Period,
		Successor: [2][6]byte{d.Successor, d.MAC}, Predecessor: [2][6]byte{d.Predecessor, d.MAC},
		Source: d.Source.As16(), Link: uint64(d.Link), ResetUntil: uint64(max(d.ResetUntil, d.FinishUntil, 0)),
	}
}

// CanDrain returns why Drain cannot work, or nil. The first call loads the programs for draining.
func (g *Guard) CanDrain() error {
	return g.withDrainer(func(*drainer) error { return nil })
}

// Drain replaces the draining of an address, which must not be link-local. It takes effect while the
// address is armed, and ends with this process at the latest.
func (g *Guard) Drain(addr netip.Addr, d Draining) error {
	if addr = canonical(addr); isLinkLocal(addr) {
		return fmt.Errorf("guard: drain: %v is link-local", addr)
	}
	if err := checkAddr(addr); err != nil {
		return fmt.Errorf("guard: drain: %w", err)
	}
	return g.withDrainer(func(dr *drainer) error { return dr.set(addr, d) })
}

// Remember says that this node has a connection for which it may have no socket, such as a translated one.
// Its segments are not relayed to the predecessor in that Period.
func (g *Guard) Remember(client, local netip.AddrPort, period uint64) error {
	tuple := slices.Concat(client.Addr().AsSlice(), local.Addr().AsSlice())
	tuple = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(tuple, client.Port()), local.Port())
	var key [tupleSize]byte
	copy(key[:], tuple)
	return g.withDrainer(func(dr *drainer) error { return dr.begun.Put(key, period) })
}

func (g *Guard) withDrainer(f func(*drainer) error) (err error) {
	b, ok := g.backend.(*bpfBackend)
	if !ok {
		return fmt.Errorf("draining needs an eBPF guard, and the guard is %s", g.Kind())
	}
	b.draining.Lock()
	defer b.draining.Unlock()
	if g.isClosed() {
		return errClosed
	}
	if b.drainer == nil {
		if b.drainer, err = newDrainer(b.maps); err != nil {
			return err
		}
	}
	return f(b.drainer)
}

// maxBegun is how many new connections a node remembers while it relays. The map takes about 7 MiB.
const maxBegun = 1 << 16

// A drainer has the maps and programs that take the gate's place while an address drains.
type drainer struct {
	gate    *gateMaps
	entries *ebpf.Map // address (keyOf) -> drainEntry
	begun   *ebpf.Map // connection (bpf_sock_tuple) -> the period in which its SYN arrived
	progs   [2]*ebpf.Program
	active  map[netip.Addr]bool
}

func newDrainer(m *gateMaps) (_ *drainer, err error) {
	d := &drainer{gate: m, active: map[netip.Addr]bool{}}
	defer func() {
		if err != nil {
			d.close()
		}
	}()
	if d.entries, err = newMap(ebpf.MapSpec{Name: "raftvip_drain", Type: ebpf.Hash, KeySize: 16, ValueSize: entrySize, MaxEntries: MaxAddresses, Flags: unix.BPF_F_NO_PREALLOC}); err != nil {
		return nil, err
	}
	if d.begun, err = newMap(ebpf.MapSpec{Name: "raftvip_begun", Type: ebpf.LRUHash, KeySize: tupleSize, ValueSize: 8, MaxEntries: maxBegun}); err != nil {
		return nil, err
	}
	for _, dir := range []direction{ingress, egress} {
		if d.progs[dir], err = loadProgram(programPrefix+"d"+dir.String(), ebpf.SchedCLS, drainProgram(d, dir)); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// set writes an address's entry. The programs are in the packet path only while there is one.
func (d *drainer) set(addr netip.Addr, to Draining) error {
	var errs []error
	switch {
	case to != Draining{}:
		if len(d.active) == 0 {
			errs = append(errs, d.gate.detours.Put(ingress, d.progs[ingress]), d.gate.detours.Put(egress, d.progs[egress]))
		}
		d.active[addr] = true
		errs = append(errs, d.entries.Put(keyOf(addr), to.entry()))
	case d.active[addr]:
		delete(d.active, addr)
		errs = append(errs, d.entries.Delete(keyOf(addr)))
		if len(d.active) == 0 {
			errs = append(errs, d.gate.detours.Delete(ingress), d.gate.detours.Delete(egress))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("bpf: drain %s: %w", addr, err)
	}
	return nil
}

func (d *drainer) close() {
	for _, c := range []io.Closer{d.progs[ingress], d.progs[egress], d.entries, d.begun} {
		c.Close() // the library accepts nil
	}
}
