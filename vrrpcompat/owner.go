package vrrpcompat

import (
	"fmt"
	"net/netip"
	"time"
)

// BecomeOwner tells a hybrid machine that Raft has made this node the owner. member is true if the
// caller knows, beyond SetMembers, that the last master heard is a member of this cluster.
//
// The machine becomes master at once if there is no master, if it may preempt the master, or if the
// master is a cluster member. In the last case Raft has already decided, and the other routers keep
// seeing one master.
//
// Otherwise it stays Backup, ready to take over. That happens if a better router is master, if the
// machine has only just started, or if a better router has just resigned, so that
// others of higher priority come first. Calling BecomeOwner again repeats the evaluation.
//
// Before Startup, member makes the machine start as master. It then never reports a loss for addresses that are up.
func (m *Machine) BecomeOwner(now time.Duration, member bool) []Action {
	if !m.config.Hybrid {
		return nil
	}
	if !m.entitled {
		m.entitled = true
		m.duplicate = duplicate{}
	}
	m.continues = member && m.state == Initialize
	if m.state != Backup {
		return nil
	}
	if why := m.claim(now, member); why != "" {
		return m.becomeMaster(now, why)
	}
	return nil
}

// Willing reports whether a hybrid machine is master, or would be if it were entitled now.
func (m *Machine) Willing(now time.Duration) bool {
	return m.config.Hybrid && (m.state == Master || m.state == Backup && m.claim(now, false) != "")
}

// ResetPreemptDelay makes the preempt delay begin anew. The delay also runs while a machine is not entitled,
// because a sync group waits until all its members are Willing. Call it when a fault has ended.
func (m *Machine) ResetPreemptDelay() { m.delaying = false }

// claim returns the reason why a Backup may become master at once, or "".
func (m *Machine) claim(now time.Duration, member bool) string {
	s := m.master
	switch {
	case m.config.Priority == PriorityOwner:
		return "is the address owner (priority 255)"
	case m.vacant:
		return "owns the group, and no other master was heard"
	case member || s.known && m.isMember(s.addr):
		return "owns the group, and takes over from a cluster member"
	case s.outranked:
		return fmt.Sprintf("owns the group, and %s has resigned", s.addr)
	case !s.known || s.resigned:
		return ""
	case s.priority >= m.config.Priority || m.config.NoPreempt: // addresses break a tie only between two masters
		return ""
	case m.delayed(now):
		return ""
	}
	return fmt.Sprintf("owns the group, and preempts %s (priority %d) with priority %d", s.addr, s.priority, m.config.Priority)
}

// LeaveOwner tells a hybrid machine that this node is no longer the owner. If a cluster member
// takes over (handedOver), the machine just stops advertising, and the other routers hear that
// member next. Otherwise a master removes its addresses and then advertises priority 0, so that a
// router outside the cluster takes over within its skew time.
func (m *Machine) LeaveOwner(now time.Duration, handedOver bool) []Action {
	if !m.config.Hybrid || !m.entitled {
		return nil
	}
	m.entitled = false
	m.delaying = false
	m.duplicate = duplicate{}
	if m.state != Master {
		return nil
	}
	m.becomeBackup(0)
	m.stopTimer()
	m.vacant = true // we were master, and have heard of no other
	if handedOver {
		return []Action{BecomeBackup{Reason: "handed over to a member"}}
	}
	return []Action{BecomeBackup{Reason: "no longer owns the group"}, SendAdvertisement{Priority: PriorityLeaving}}
}

// watch tracks the master while this machine is not entitled. The latest sender is the master,
// unless a better router is still alive: the last advertisement of a defeated master may arrive
// after the first of the winner. Between cluster members, priority is ignored.
func (m *Machine) watch(now time.Duration, a Advertisement, src netip.Addr) {
	s := m.master
	switch {
	case a.Priority != PriorityLeaving:
		worse := a.Priority < s.priority || a.Priority == s.priority && src.Compare(s.addr) < 0
		if s.known && !s.resigned && s.addr != src && worse && !(m.isMember(src) && m.isMember(s.addr)) {
			return
		}
		m.follow(now, a, src)
	case !s.known || s.addr == src:
		// A peer resigns a whole sync group when it loses the first instance. The others must still
		// follow that one.
		outranked := s.known && m.Willing(now)
		m.vacant = false
		m.master = speaker{known: true, resigned: true, outranked: outranked, addr: src, heardAt: now}
		m.startTimer(now + m.skew())
	}
}

// receiveFromMember handles an advertisement from a cluster member. Raft decides between members, so an
// entitled machine never yields to one.
func (m *Machine) receiveFromMember(now time.Duration, a Advertisement, src netip.Addr) []Action {
	switch {
	case m.state == Master && a.Priority == PriorityLeaving:
		return m.assert(now) // the others wait for their skew time only
	case m.state == Master:
		m.duplicate.heard(now, src, m.DownInterval())
		return nil
	case m.master.known && !m.master.resigned && !m.isMember(m.master.addr):
		if a.Priority != PriorityLeaving {
			m.duplicate.heard(now, src, m.DownInterval())
		}
		return nil // a router outside the cluster is master
	}
	return m.becomeMaster(now, fmt.Sprintf("owns the group, and takes over from cluster member %s", src))
}

// A duplicate is a cluster member that advertises while this machine is entitled.
type duplicate struct {
	addr          netip.Addr
	since, latest time.Duration
	count         uint64
}

// heard counts an advertisement. After a silence longer than gap, it starts a new count.
func (d *duplicate) heard(now time.Duration, src netip.Addr, gap time.Duration) {
	if d.count == 0 || now-d.latest > gap {
		*d = duplicate{since: now}
	}
	d.addr, d.latest = src, now
	d.count++
}

// Duplicate returns the cluster member that keeps advertising while this machine is entitled, since
// when, and how many advertisements arrived. Of several, it returns the latest. To ignore packets
// in flight during a handover, a member is reported only after it has advertised for one interval.
// It is no longer reported after a down interval of silence.
func (m *Machine) Duplicate(now time.Duration) (addr netip.Addr, since time.Duration, count uint64, ok bool) {
	d := m.duplicate
	if d.count == 0 || d.latest-d.since < m.config.Interval || now-d.latest > m.DownInterval() {
		return netip.Addr{}, 0, 0, false
	}
	return d.addr, d.since, d.count, true
}
