package hook

import (
	"maps"
	"net/netip"
	"slices"
)

// This file decides what becomes of a subject that a reload has removed.

// followRemovals renames or ends each known subject that is missing now.
func (h *Hooks) followRemovals(now []Present) {
	missing := maps.Clone(h.known)
	for _, p := range now {
		delete(missing, p.Subject)
	}
	var masters, others []Present
	for _, s := range slices.SortedFunc(maps.Keys(missing), compareSubjects) {
		if old := missing[s]; old.State == Master {
			masters = append(masters, old)
		} else {
			others = append(others, old)
		}
	}
	// A merged instance continues a MASTER if it can, so that its hooks stop the service when it loses the addresses.
	for _, old := range slices.Concat(masters, others) {
		if !h.followRename(old, now) {
			h.notify(gone(old, now, h.known))
		}
		delete(h.known, old.Subject)
	}
}

// followRename passes the state of a subject that a reload has removed to a new one with its addresses, and
// reports whether there is one. As under keepalived, a new name is no change of state.
func (h *Hooks) followRename(old Present, now []Present) bool {
	i := slices.IndexFunc(now, func(p Present) bool {
		_, known := h.known[p.Subject]
		inherits := func(a netip.Prefix) bool { return !a.Addr().IsLinkLocalUnicast() && slices.Contains(p.Addresses, a) }
		return !known && p.Kind == old.Kind && slices.ContainsFunc(old.Addresses, inherits)
	})
	if i < 0 {
		return false
	}
	f, renamed := h.followers[old.Subject], old
	renamed.Subject = now[i].Subject
	f.update(renamed)
	h.record.rename(old.Subject, renamed.Name)
	h.transitions.rename(old.Subject, renamed.Subject)
	h.known[renamed.Subject], h.unsaid = renamed, true
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.followers, old.Subject)
	h.followers[renamed.Subject] = f
	return true
}

// gone returns the final state of a subject that was removed from this node. keepalived reports
// FAULT unless notify_deleted is set, and reports nothing for a group.
func gone(p Present, remaining []Present, before map[Subject]Present) Present {
	switch {
	case p.Kind == Group, p.State == Unknown, p.Provisional, isMerged(p, remaining, before):
		p.State = Unknown
	case p.Hooks.NotifyDeleted:
		p.State = Deleted
	default:
		p.State = Fault
	}
	p.Last, p.Reason = true, "it is not in the configuration any more"
	return p
}

// isMerged reports whether other instances continue all addresses of a removed one. Its hook would stop
// their service. A link-local address proves nothing, because each link may have the same.
func isMerged(old Present, remaining []Present, before map[Subject]Present) bool {
	var continued []netip.Addr
	for _, p := range remaining {
		// The state before the reload decides, because a new ownership group has no owner yet.
		// An instance that was MASTER runs its own hooks if another node wins that group.
		was := before[p.Subject]
		ownedElsewhere := was.OwnedBy != old.OwnedBy && was.State != Master && was.State != Unknown
		addressesLeave := old.State == Master && ownedElsewhere && p.State != Master
		if p.Kind == Instance && !addressesLeave {
			for _, a := range slices.Concat(p.Addresses, p.Configured) {
				continued = append(continued, a.Addr())
			}
		}
	}
	routable := slices.DeleteFunc(slices.Clone(old.Addresses), func(a netip.Prefix) bool { return a.Addr().IsLinkLocalUnicast() })
	return len(routable) > 0 && !slices.ContainsFunc(routable, func(a netip.Prefix) bool { return !slices.Contains(continued, a.Addr()) })
}
