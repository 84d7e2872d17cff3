package vrrp

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// This file has what the members tell each other about their virtual routers.

// A Member is a cluster member's VRRP state in one instance.
type Member struct {
	// Source is the address from which it speaks VRRP.
	Source netip.Addr
	Master bool // it is VRRP master
	// NoMaster means that it is a backup and hears no master. Due means that it would have become master by now as the owner.
	NoMaster, Due bool
	// Delayed means that its own vrrp_startup_delay or vrrp_delay_after_boot is not over. Waits means that it would not take over until then.
	Delayed, Waits bool
	// Age is the age of the member's report.
	Age time.Duration
}

// Report returns this node's VRRP state by instance, for its report to the other members.
func (h *Hybrid) Report() map[string]Member {
	out := make(map[string]Member)
	h.each(func(p *virtualRouter) {
		if p.speaker == nil {
			return
		}
		if st := p.speaker.Status(); st.Source.IsValid() {
			out[p.name] = p.asMember(h.now(), st)
		}
	})
	return out
}

func (p *virtualRouter) asMember(now time.Duration, st vrrpnet.Status) Member {
	// A backup that is about to preempt does not take the sender for its master.
	heardLately := now-st.LastHeard.HeardAt < 2*st.LastHeard.Interval && st.LastHeard.HeardAt > st.LastResigned
	noMaster := st.State == vrrpcompat.Backup && st.Other == nil && !heardLately
	return Member{
		Source: st.Source, Master: st.State == vrrpcompat.Master, NoMaster: noMaster,
		Due: noMaster && st.Willing && p.started(now), Delayed: now < p.silentUntil, Waits: !p.started(now),
	}
}

// updatePeers passes the other members' VRRP state to the virtual routers.
func (h *Hybrid) updatePeers() {
	if len(h.routers) == 0 {
		return // avoids reading the health reports in each iteration of each group
	}
	members, now := h.members(), h.now()
	for _, p := range h.routers {
		var addrs []netip.Addr
		for _, m := range members[p.name] {
			addrs = append(addrs, m.Source)
			if m.Master {
				p.mastered = max(p.mastered, now-m.Age)
			}
			p.startedByMember = p.startedByMember || m.Master || m.Due
		}
		slices.SortFunc(addrs, netip.Addr.Compare)
		if p.speaker != nil && !slices.Equal(p.clusterPeers, addrs) {
			p.clusterPeers = addrs
			p.speaker.SetMembers(addrs)
		}
	}
}

// started reports whether the delays of the start are over. The cluster is one VRRP router, and only its owner may speak.
// They therefore end when another member is master, or would become master if it were the owner.
// A node with a master hook keeps them, because they may cover the start of the application that the hook needs.
func (p *virtualRouter) started(now time.Duration) bool {
	return now >= p.silentUntil || p.startedByMember && !p.keepsDelay
}

// yieldsInDelay reports whether any peer may preempt, because only a member has ended the delays.
func (p *virtualRouter) yieldsInDelay(now time.Duration) bool {
	return now < p.silentUntil && p.started(now)
}
