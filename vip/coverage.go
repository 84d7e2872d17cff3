package vip

// A cover says how the machine's own addresses relate to the subnet of a virtual address. It decides
// the address's form (see kernelForm). Of several covers, the largest applies.
type cover int

const (
	// uncovered: the machine has no address in the subnet.
	uncovered cover = iota
	// partlyCovered: an own address is in the subnet, but its prefix is longer, as with a host
	// address whose gateway is on the link.
	partlyCovered
	// routed: an own address with a shorter prefix, or one on the parent link, routes the subnet.
	routed
	// sameSubnet: an own address has the same subnet, so the kernel makes ours its secondary.
	sameSubnet
	// otherScope: an own address has the same subnet in another scope. The kernel would refuse ours
	// as its secondary.
	otherScope
)

// coverBy returns how k, a foreign address on a's link, covers a. Another copy of a does not count.
func (a Address) coverBy(k KernelAddress) cover {
	ip, own := a.Prefix.Addr(), k.Prefix.Addr()
	switch {
	case own == ip, !k.Subnet.Contains(ip) && !a.Prefix.Contains(own):
		return uncovered
	case !k.Subnet.Contains(ip), k.Subnet.Bits() > a.Prefix.Bits():
		return partlyCovered
	case k.Subnet.Bits() < a.Prefix.Bits():
		return routed
	case k.Scope != a.Scope:
		return otherScope
	}
	return sameSubnet
}

// A coverage caches how the other addresses on a link affect one of ours. entry.list discards it.
type coverage struct {
	version uint64 // mirrorLink.version of the link or its parent
	cover   cover
	// after is the order of the foreign IPv4 address that ours must stand behind, or 0.
	after uint64
}

// coverageOf returns how the other addresses on the link affect e. It is called with mu held.
func (k *Keeper) coverageOf(e *entry, l *mirrorLink) coverage {
	version := l.version
	base := k.mirror.link(e.want.Base)
	if base != nil {
		version = max(version, base.version) // a change of either link exceeds both current versions
	}
	if e.kernel.coverage.version == version {
		return e.kernel.coverage
	}
	s := coverage{version: version}
	if base != nil {
		for _, a := range base.others {
			if e.want.coverBy(a) != uncovered {
				s.cover = routed
			}
		}
	}
	var primary, last uint64
	for _, a := range l.others {
		if a.Prefix.Addr() == e.ip() || k.cfg.Journal.has(linkAddr{link: l.Index, prefix: a.Prefix}) {
			continue // a copy, or ours
		}
		by, order := e.want.coverBy(a), l.order[a.Prefix]
		s.cover, last = max(s.cover, by), max(last, order)
		if by == sameSubnet && (primary == 0 || order < primary) {
			primary = order
		}
	}
	switch {
	case e.ip().Is6(), e.want.Peer.IsValid():
	case s.cover == sameSubnet: // a secondary is never chosen as a source
		s.after = primary
	case s.cover != uncovered, e.want.Prefix.IsSingleIP():
		s.after = last
	}
	e.kernel.coverage = s
	return s
}
