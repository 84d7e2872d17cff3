package guard

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// MaxGroups is the number of groups. Group numbers range from 0 to MaxGroups-1.
const MaxGroups = 500

// MaxAddresses is the number of addresses that can be armed at once.
const MaxAddresses = 8192

// The deadline array is one page. Slots from MaxGroups up are reserved for this package.
const (
	slots          = 512
	slotInherited  = 510 // addresses armed by an earlier process; shut unless they are carried
	slotSelfTest   = 511
	cellsSize      = slots * 8
	vipsEntryGroup = 4
)

// gateMaps are the maps of the eBPF gate.
type gateMaps struct {
	vips      *ebpf.Map // address (keyOf) -> group or fence
	deadlines *ebpf.Map // group -> deadline, ns of CLOCK_BOOTTIME
	drops     *ebpf.Map // direction or byFences -> packets, per CPU
	// macs and services are sets; see exemptions.
	macs, services *ebpf.Map
	// detours has, by direction, the program that takes over while an address drains. It is never
	// pinned, so the kernel empties it when this process ends.
	detours *ebpf.Map
	cells   *[slots]uint64
	// tag is the tc_index of a packet that passes a fence. It is random, so that guards ignore each other's.
	tag int32
}

func newMap(spec ebpf.MapSpec) (*ebpf.Map, error) {
	mp, err := ebpf.NewMap(&spec)
	if errors.Is(err, unix.EPERM) {
		// The library's error blames only the memlock limit, which is rarely the cause.
		return nil, fmt.Errorf("bpf: create map %s: %w (it needs CAP_BPF, and before Linux 5.11 enough RLIMIT_MEMLOCK)", spec.Name, unix.EPERM)
	}
	if err != nil {
		return nil, fmt.Errorf("bpf: create map %s: %w", spec.Name, err)
	}
	return mp, nil
}

func newSet(name string, keySize, limit uint32) (*ebpf.Map, error) {
	return newMap(ebpf.MapSpec{Name: name, Type: ebpf.Hash, KeySize: keySize, ValueSize: 1, MaxEntries: limit, Flags: unix.BPF_F_NO_PREALLOC})
}

func newGateMaps() (_ *gateMaps, err error) {
	m := &gateMaps{tag: 0xe000 + rand.Int32N(0x1000)}
	defer func() {
		if err != nil {
			m.close()
		}
	}()
	// The hash map is preallocated (about 0.5 MiB), so that arming cannot run out of memory during
	// a takeover.
	if m.vips, err = newMap(ebpf.MapSpec{Name: "raftvip_addr", Type: ebpf.Hash, KeySize: 16, ValueSize: vipsEntryGroup, MaxEntries: MaxAddresses}); err != nil {
		return nil, err
	}
	if m.deadlines, err = newMap(ebpf.MapSpec{Name: "raftvip_dline", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: slots, Flags: unix.BPF_F_MMAPABLE}); err != nil {
		return nil, err
	}
	if m.drops, err = newMap(ebpf.MapSpec{Name: "raftvip_drops", Type: ebpf.PerCPUArray, KeySize: 4, ValueSize: 8, MaxEntries: 3}); err != nil {
		return nil, err
	}
	if m.detours, err = newMap(ebpf.MapSpec{Name: "raftvip_detour", Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 2}); err != nil {
		return nil, err
	}
	if m.macs, err = newSet("raftvip_macs", 6, maxMACs); err != nil {
		return nil, err
	}
	if m.services, err = newSet("raftvip_admit", 20, 2*MaxAddresses); err != nil {
		return nil, err
	}
	p, err := unix.MmapPtr(m.deadlines.FD(), 0, nil, cellsSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("bpf: mmap deadlines: %w", err)
	}
	m.cells = (*[slots]uint64)(p)
	return m, nil
}

// setDeadline is one atomic store, with no system call and no lock. The library's Map.Memory copies
// bytes and does not guarantee atomicity.
func (m *gateMaps) setDeadline(slot uint32, sinceBoot time.Duration) {
	atomic.StoreUint64(&m.cells[slot], uint64(max(sinceBoot, 0)))
}

func (m *gateMaps) put(a netip.Addr, slot uint32) error {
	if err := m.vips.Put(keyOf(a), slot); err != nil {
		return fmt.Errorf("bpf: arm %s: %w", a, err)
	}
	return nil
}

// putAll is put for many addresses in one system call, because a takeover waits for it. Kernels
// before 5.6 need one call per address.
func (m *gateMaps) putAll(addrs []netip.Addr, slot uint32) error {
	if len(addrs) > 1 {
		keys, values := make([][16]byte, len(addrs)), make([]uint32, len(addrs))
		for i, a := range addrs {
			keys[i], values[i] = keyOf(a), slot
		}
		_, err := m.vips.BatchUpdate(keys, values, nil)
		if err == nil {
			return nil
		}
		if !errors.Is(err, ebpf.ErrNotSupported) {
			return fmt.Errorf("bpf: arm %d addresses: %w", len(addrs), err)
		}
	}
	for _, a := range addrs {
		if err := m.put(a, slot); err != nil {
			return err
		}
	}
	return nil
}

func (m *gateMaps) remove(a netip.Addr) error {
	if err := m.vips.Delete(keyOf(a)); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return fmt.Errorf("bpf: disarm %s: %w", a, err)
	}
	return nil
}

// dropped returns the number of dropped packets of one direction.
func (m *gateMaps) dropped(dir direction) (uint64, error) {
	var per []uint64
	if err := m.drops.Lookup(uint32(dir), &per); err != nil {
		return 0, fmt.Errorf("bpf: read drop counter: %w", err)
	}
	var sum uint64
	for _, n := range per {
		sum += n
	}
	return sum, nil
}

// resetDrops sets the drop counters to 0, after the self-test.
func (m *gateMaps) resetDrops() error {
	n, err := ebpf.PossibleCPU()
	if err != nil {
		return fmt.Errorf("bpf: %w", err)
	}
	for _, dir := range []direction{ingress, egress} {
		if err := m.drops.Put(uint32(dir), make([]uint64, n)); err != nil {
			return fmt.Errorf("bpf: reset drop counter: %w", err)
		}
	}
	return nil
}

// close closes the maps; attached programs keep their own references. A concurrent or later
// setDeadline must not fault, so the page is atomically replaced by anonymous memory and never
// unmapped.
func (m *gateMaps) close() {
	if m.cells != nil {
		_, err := unix.MmapPtr(-1, 0, unsafe.Pointer(m.cells), cellsSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_FIXED)
		_ = err // On failure the old page stays mapped, which is equally safe.
	}
	for _, mp := range []*ebpf.Map{m.vips, m.deadlines, m.drops, m.detours, m.macs, m.services} {
		if mp != nil {
			mp.Close()
		}
	}
}
