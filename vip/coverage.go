package vip

import "slices"

// A coverage caches how the other addresses on a link affect one of ours.
type coverage struct {
	version uint64 // mirrorLink.version of the link or its parent
	want    Address
	covered bool
	// last4 is the order of the last foreign IPv4 address with a different IP.
	last4 uint64
}

// coverageOf returns how the other addresses on the link affect e. It is called with mu held.
func (k *Keeper) coverageOf(e *entry, l *mirrorLink) coverage {
	version := l.version
	base := k.mirror.link(e.want.Base)
	if base != nil {
		version = max(version, base.version) // a change of either link exceeds both current versions
	}
	if e.kernel.coverage.version == version && e.kernel.coverage.want == e.want {
		return e.kernel.coverage
	}
	s := coverage{version: version, want: e.want}
	if base != nil {
		s.covered = slices.ContainsFunc(base.others, e.want.coveredBy)
	}
	for _, a := range l.others {
		if k.cfg.Journal.has(linkAddr{link: l.Index, prefix: a.Prefix}) {
			continue // ours
		}
		s.covered = s.covered || e.want.coveredBy(a)
		if e.ip().Is4() && a.Prefix.Addr() != e.ip() {
			s.last4 = max(s.last4, l.order[a.Prefix])
		}
	}
	e.kernel.coverage = s
	return s
}
