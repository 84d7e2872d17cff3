package guard

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// An Entry is one address in the maps of the eBPF guard.
type Entry struct {
	Address netip.Addr `json:"address"`
	// Slot is the index of the address's deadline. The addresses of a group share one slot.
	Slot uint32 `json:"slot"`
	// Deadline is when the kernel stops answering, on CLOCK_BOOTTIME. It is 0 if the gate is shut.
	Deadline time.Duration `json:"deadline_since_boot_ns"`
	// Fence is the index of the only interface on which an address that is not armed is silent, or 0.
	Fence int `json:"fence,omitempty"`
}

// Entries reads the eBPF maps from the kernel and returns their entries, sorted by address. Other
// mechanisms have none. It blocks Arm while it runs, so use it for debugging, not for monitoring.
func (g *Guard) Entries() ([]Entry, error) {
	g.arming.Lock()
	defer g.arming.Unlock()
	b, ok := g.backend.(*bpfBackend)
	if !ok || g.isClosed() {
		return nil, nil
	}
	var (
		entries []Entry
		key     [16]byte
		slot    uint32
	)
	it := b.maps.vips.Iterate()
	for it.Next(&key, &slot) {
		if isFence(slot) {
			entries = append(entries, Entry{Address: addrOf(key), Fence: int(slot & fenceLink)})
			continue
		}
		var deadline uint64
		if err := b.maps.deadlines.Lookup(slot, &deadline); err != nil {
			return nil, fmt.Errorf("bpf: read deadline of group %d: %w", slot, err)
		}
		entries = append(entries, Entry{Address: addrOf(key), Slot: slot, Deadline: time.Duration(deadline)})
	}
	if err := it.Err(); err != nil {
		return nil, fmt.Errorf("bpf: read address map: %w", err)
	}
	slices.SortFunc(entries, func(a, b Entry) int { return a.Address.Compare(b.Address) })
	return entries, nil
}
