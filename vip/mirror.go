package vip

import (
	"bytes"
	"net/netip"
	"slices"
	"sync/atomic"
)

// A mirror is the last known state of the kernel's links and addresses. It is indexed so that a
// takeover of a thousand addresses needs no dump and no search. It may lag behind the kernel. An
// action based on stale data then gets an error that the Keeper handles (ErrExists, ErrGone).
type mirror struct {
	links  map[int]*mirrorLink
	byName map[string]int
	// foreign counts the copies of each address in the others of all links.
	foreign map[netip.Addr]int
}

type mirrorLink struct {
	Link  // Addresses is not used
	addrs map[netip.Addr][]KernelAddress
	// others are the addresses not marked as ours. version changes whenever they change.
	others  []KernelAddress
	version uint64
	// order gives the position of each IPv4 address in the kernel's list; larger is further back.
	// The first suitable address in that list is the source of the machine's traffic.
	order map[netip.Prefix]uint64
}

// versions is shared by all mirrors, so that a version of an old mirror never matches a new one.
var versions atomic.Uint64

func newMirrorLink() *mirrorLink {
	return &mirrorLink{addrs: map[netip.Addr][]KernelAddress{}, order: map[netip.Prefix]uint64{}, version: versions.Add(1)}
}

func newMirror(links []Link) *mirror {
	m := &mirror{links: map[int]*mirrorLink{}, byName: map[string]int{}, foreign: map[netip.Addr]int{}}
	for _, l := range links {
		m.setLink(l)
		for _, a := range l.Addresses {
			m.add(l.Index, a)
		}
	}
	return m
}

// link returns the link of that name, or nil.
func (m *mirror) link(name string) *mirrorLink {
	i, ok := m.byName[name]
	if !ok {
		return nil
	}
	return m.links[i]
}

// apply applies an event other than Snapshot. changed is false if the event was already known.
// reannounce is true if the link is running again or has a new MAC address, so that its neighbours'
// caches may be stale.
func (m *mirror) apply(e Event) (changed, reannounce bool) {
	switch e.Kind {
	case LinkChanged:
		return true, m.setLink(e.Link)
	case LinkRemoved:
		if l := m.links[e.Link.Index]; l != nil {
			delete(m.links, e.Link.Index)
			for _, a := range l.others {
				m.dropForeign(a.Prefix.Addr())
			}
			if m.byName[l.Name] == e.Link.Index {
				delete(m.byName, l.Name)
			}
		}
		return true, false
	case ForwardingChanged:
		if l := m.links[e.Link.Index]; l != nil {
			l.Forwards6 = e.Link.Forwards6
		}
		return false, false // it matters for the next announcement only
	case AddressAdded:
		if l := m.links[e.Link.Index]; l != nil && slices.Contains(l.addrs[e.Address.Prefix.Addr()], e.Address) {
			return false, false
		}
		m.add(e.Link.Index, e.Address)
		return true, false
	case AddressRemoved:
		if !m.has(e.Link.Index, e.Address.Prefix) {
			return false, false
		}
		m.remove(e.Link.Index, e.Address.Prefix)
		return true, false
	}
	return false, false
}

// linksToReannounce returns the links of next that are running again or have a new MAC address,
// compared with m.
func (m *mirror) linksToReannounce(next *mirror) (links []int) {
	for i, n := range next.links {
		l := m.links[i]
		if n.Running && (l == nil || !l.Running || !bytes.Equal(l.MAC, n.MAC)) {
			links = append(links, i)
		}
	}
	return links
}

func (m *mirror) setLink(n Link) (reannounce bool) {
	n.Addresses = nil
	l := m.links[n.Index]
	if l == nil {
		l = newMirrorLink()
		m.links[n.Index] = l
		reannounce = n.Running
	} else {
		reannounce = n.Running && (!l.Running || !bytes.Equal(l.MAC, n.MAC))
		if l.Name != n.Name && m.byName[l.Name] == n.Index {
			delete(m.byName, l.Name)
		}
	}
	l.Link = n
	m.byName[n.Name] = n.Index
	return reannounce
}

func (m *mirror) add(link int, a KernelAddress) {
	l := m.links[link]
	if l == nil {
		return
	}
	order, had := l.order[a.Prefix]
	m.remove(link, a.Prefix)
	// A link often has one address with this IP, so the slice stays short.
	l.addrs[a.Prefix.Addr()] = append(l.addrs[a.Prefix.Addr()], a)
	if a.Protocol != AddrProtocol {
		l.others = append(l.others, a)
		m.foreign[a.Prefix.Addr()]++
		l.version = versions.Add(1)
	}
	if a.Prefix.Addr().Is4() {
		if !had { // a rewritten address keeps its position
			order = versions.Add(1)
		}
		l.order[a.Prefix] = order
	}
}

func (m *mirror) remove(link int, p netip.Prefix) {
	l := m.links[link]
	if l == nil {
		return
	}
	is := func(a KernelAddress) bool { return a.Prefix == p }
	have, ok := l.addrs[p.Addr()]
	if !ok {
		return
	}
	if have = slices.DeleteFunc(have, is); len(have) == 0 {
		delete(l.addrs, p.Addr())
	} else {
		l.addrs[p.Addr()] = have
	}
	delete(l.order, p)
	if slices.ContainsFunc(l.others, is) {
		l.others = slices.DeleteFunc(l.others, is)
		m.dropForeign(p.Addr())
		l.version = versions.Add(1)
	}
}

// mark makes addresses of a link ours. It reads the link's other addresses once, because thousands may be marked.
func (m *mirror) mark(l *mirrorLink, prefixes []netip.Prefix) {
	marked := make(map[netip.Prefix]bool)
	for _, p := range prefixes {
		for i, a := range l.addrs[p.Addr()] {
			if a.Prefix == p && a.Protocol != AddrProtocol {
				l.addrs[p.Addr()][i].Protocol, marked[p] = AddrProtocol, true
				m.dropForeign(p.Addr())
			}
		}
	}
	if len(marked) > 0 {
		l.others = slices.DeleteFunc(l.others, func(a KernelAddress) bool { return marked[a.Prefix] })
		l.version = versions.Add(1)
	}
}

func (m *mirror) dropForeign(ip netip.Addr) {
	if m.foreign[ip]--; m.foreign[ip] == 0 {
		delete(m.foreign, ip)
	}
}

// peer returns the other end of an address, or an invalid one.
func (m *mirror) peer(p linkAddr) netip.Addr {
	if l := m.links[p.link]; l != nil {
		for _, a := range l.addrs[p.prefix.Addr()] {
			if a.Prefix == p.prefix {
				return a.Peer
			}
		}
	}
	return netip.Addr{}
}

// has reports whether exactly this address is on the link.
func (m *mirror) has(link int, p netip.Prefix) bool {
	l := m.links[link]
	return l != nil && slices.ContainsFunc(l.addrs[p.Addr()], func(a KernelAddress) bool { return a.Prefix == p })
}
