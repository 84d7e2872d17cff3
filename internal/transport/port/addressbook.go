package port

import (
	"maps"
	"slices"
	"sync"
)

// maxKnown limits the addresses remembered for one node.
const maxKnown = 4

// An AddressBook maps node IDs to the HOST:PORT addresses at which the nodes may be reached. It
// only says where to dial. The certificate identifies the node that answers.
type AddressBook struct {
	mu    sync.Mutex
	nodes map[string]*nodeAddresses
}

// nodeAddresses are the addresses of one node.
type nodeAddresses struct {
	// known are the addresses, in the order in which they are dialled.
	known []string
	// said is the newest address that the node itself advertised.
	said string
	// worked are the last advertised addresses at which the node has answered.
	worked []string
	// good is set if the first address has worked and has not failed since.
	good bool
	// returnsLeft counts the remaining attempts to reach the node at said while another address is in use.
	returnsLeft int
}

func (b *AddressBook) of(id string) *nodeAddresses {
	w := b.nodes[id]
	if w == nil {
		w = &nodeAddresses{}
		if b.nodes == nil {
			b.nodes = make(map[string]*nodeAddresses)
		}
		b.nodes[id] = w
	}
	return w
}

func (w *nodeAddresses) first() string {
	if len(w.known) == 0 {
		return ""
	}
	return w.known[0]
}

// lead moves an address to the front.
func (w *nodeAddresses) lead(address string) { w.known = ledBy(address, w.known) }

func ledBy(address string, list []string) []string {
	rest := slices.DeleteFunc(slices.Clone(list), func(a string) bool { return a == address })
	return append([]string{address}, rest[:min(len(rest), maxKnown-1)]...)
}

// trustSaid records that the advertised address is worth returning to.
func (w *nodeAddresses) trustSaid() {
	w.returnsLeft, w.worked = returnAttempts, ledBy(w.said, w.worked)
}

// Where returns the address at which to dial a node. It may differ from address, which is the one
// that the caller knows. The result is "" if no address is known.
func (b *AddressBook) Where(id, address string) string {
	b.Heard(id, address)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.of(id).first()
}

// Heard records an address reported by a third party. It is tried after the known ones have failed.
func (b *AddressBook) Heard(id, address string) {
	if address == "" || id == "" {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.of(id)
	if slices.Contains(w.known, address) {
		return
	}
	if len(w.known) == maxKnown {
		w.known = w.known[:maxKnown-1]
	}
	w.known = append(w.known, address)
}

// Said records the address that a node itself advertises. It reports whether that changes where the
// node is dialled.
func (b *AddressBook) Said(id, address string) (moved bool) {
	if address == "" || id == "" {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.of(id)
	if w.said == address {
		return false // do not promote it again: it may have failed since
	}
	w.said = address
	before := w.first()
	w.lead(address)
	w.good = w.good && before == address
	w.returnsLeft = 0
	// If this node has lost that LAN too, its first dial after the other's return fails.
	if w.good || slices.Contains(w.worked, address) {
		w.trustSaid()
	}
	return before != "" && before != address
}

// Answered records that a node has authenticated itself at an address.
func (b *AddressBook) Answered(id, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.of(id)
	if address == w.said {
		w.trustSaid()
	}
	if w.good && w.first() != address {
		return // a node with several working addresses keeps its first
	}
	w.lead(address)
	w.good = true
}

// Missed records that a node was not found at an address. The next address is then tried first.
func (b *AddressBook) Missed(id, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w := b.of(id); len(w.known) > 0 && w.known[0] == address {
		w.known = append(w.known[1:len(w.known):len(w.known)], address)
		w.good = false
	}
}

// advertised returns the address that a node itself has given, or "".
func (b *AddressBook) advertised(id string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.of(id).said
}

// beginReturn records an attempt to return to a node's advertised address, and reports false if none is left.
func (b *AddressBook) beginReturn(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.of(id)
	if w.returnsLeft == 0 {
		return false
	}
	w.returnsLeft--
	return true
}

// returnTo prefers an address at which a node has just authenticated, if the node still advertises it.
func (b *AddressBook) returnTo(id, address string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	w := b.of(id)
	if w.said != address {
		return false
	}
	w.lead(address)
	w.good = true
	return true
}

// Settle forgets a node's other addresses if the given address is the one that works.
func (b *AddressBook) Settle(id, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w := b.of(id); w.good && w.first() == address {
		w.known = w.known[:1]
	}
}

// NodeAt returns the node that last authenticated itself at an address, with proven set. Otherwise
// it returns the only node that may be there, or "".
func (b *AddressBook) NodeAt(address string) (id string, proven bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	several := false
	for node, w := range b.nodes {
		switch {
		case w.good && w.first() == address:
			return node, true
		case slices.Contains(w.known, address):
			several = id != ""
			id = node
		}
	}
	if several {
		id = ""
	}
	return id, false
}

// All returns the addresses of each node, in the order in which they are dialled.
func (b *AddressBook) All() map[string][]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string][]string, len(b.nodes))
	for id, w := range b.nodes {
		if len(w.known) > 0 {
			out[id] = slices.Clone(w.known)
		}
	}
	return out
}

// Proven returns, for each node, the address that has worked and has not failed since.
func (b *AddressBook) Proven() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string]string, len(b.nodes))
	for id, w := range b.nodes {
		if w.good {
			out[id] = w.first()
		}
	}
	return out
}

// Remembered returns the addresses to store for the next process, for all nodes except without.
// Unlike with All, occasional failures do not change their order.
func (b *AddressBook) Remembered(without string) map[string][]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[string][]string, len(b.nodes))
	for id, w := range b.nodes {
		if id == without || len(w.known) == 0 {
			continue
		}
		known := slices.Sorted(slices.Values(w.known))
		if i := slices.Index(known, w.said); i > 0 {
			known = slices.Insert(slices.Delete(known, i, i+1), 0, w.said)
		}
		out[id] = known
	}
	return out
}

// KeepOnly forgets the nodes that are not members.
func (b *AddressBook) KeepOnly(member func(id string) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.nodes, func(id string, _ *nodeAddresses) bool { return !member(id) })
}
