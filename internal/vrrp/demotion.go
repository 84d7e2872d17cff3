package vrrp

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// This file decides when a hybrid instance lets a VRRP peer preempt it, because its service is down.

const (
	// lowestPriority keeps a master in place only until any peer preempts it.
	lowestPriority = 1
	// restartWithin is the longest restart of a service that must not move the addresses.
	restartWithin = 2 * time.Second
	// remedyWithin is how long a master waits for its service after its hooks, or for a hand-over to a member.
	remedyWithin = 5 * time.Second
)

// Services describes a group's tracked services and the cluster's check on this node.
type Services struct {
	// Down means that one of them is down, and New that one has only just started.
	Down, New bool
	// BetterMember means that another member could own the group, and has fewer of them down.
	BetterMember bool
	// HasMasterHook means that a takeover runs a command, which may start them.
	HasMasterHook bool
	// HooksBusy means that the group's hooks run, or wait for those of the previous owner.
	HooksBusy bool
}

// demotionInputs are the inputs of the decision for one instance.
type demotionInputs struct {
	Services
	// master means that this node is the VRRP master, and memberIsMaster that another member is.
	master, memberIsMaster bool
	// tolerated is how long a master can advertise a low priority before a peer may preempt it.
	tolerated time.Duration
	// peer is the last advertisement if it came from outside the cluster, or zero.
	peer vrrpnet.Speaker
}

// A demotion says whether an instance has a lowered priority.
type demotion struct {
	active             bool
	wasMaster, wasDown bool
	downSince          time.Duration
	// startsBy is the time by which the hooks should have started the service.
	startsBy time.Duration
	// peer is the last peer heard since the service went down, and peerBest its highest priority in that time.
	peer     vrrpnet.Speaker
	peerBest uint8
}

// priority returns what to advertise instead of own. A peer that has lowered its priority fails a check too. It
// must recover before it preempts, because the service here may need the addresses, or more time to start.
func (d demotion) priority(own uint8) uint8 {
	switch {
	case !d.active:
		return own
	case d.peer.Priority < d.peerBest:
		return min(own, d.peer.Priority+1, d.peerBest-1)
	}
	return lowestPriority
}

func (d demotion) notePeer(in demotionInputs) demotion {
	switch {
	case !in.Down && !in.New: // the operator may have lowered the peer's priority for good
		d.peer, d.peerBest = vrrpnet.Speaker{}, 0
	case !in.Down || in.peer.HeardAt <= d.downSince: // not heard during this failure
	case in.peer.Addr != d.peer.Addr:
		d.peer, d.peerBest = in.peer, in.peer.Priority
	default:
		d.peer, d.peerBest = in.peer, max(d.peerBest, in.peer.Priority)
	}
	return d
}

func (d demotion) step(now time.Duration, in demotionInputs) demotion {
	if in.Down && !d.wasDown {
		d.downSince = now
	}
	if tookOver := in.master && !d.wasMaster; in.HasMasterHook && (tookOver || in.HooksBusy) {
		d.startsBy = now + remedyWithin
	}
	d.wasMaster, d.wasDown = in.master, in.Down
	switch {
	case in.memberIsMaster: // the peers must not notice a hand-over
		d.active = false
	case in.master && in.BetterMember:
		d.active = in.Down && now >= max(d.startsBy, d.downSince+remedyWithin)
	case in.master:
		d.active = in.Down && now >= max(d.startsBy, d.downSince+restartWithin-in.tolerated)
	case d.active: // otherwise a crash loop, or a hook that starts nothing, would move the addresses back and forth
		d.active = in.Down || in.New
	default: // a service that notify_master starts is always down on a backup
		d.active = in.Down && !in.HasMasterHook
	}
	return d.notePeer(in)
}

// mayDemote is false for the address owner, which may ignore other masters, and while migrate takes over from keepalived.
func mayDemote(c *config.Config, in *config.Instance) bool {
	takesOver := c.Stage == config.StageTakeOver && c.Staged(in)
	return in.Priority != vrrpcompat.PriorityOwner && !takesOver
}

func (p *virtualRouter) demotionInputs(s Services, own vrrpcompat.MachineConfig) demotionInputs {
	// The last advertisement with the full priority may be one interval old.
	in := demotionInputs{Services: s, master: p.tenure.held, tolerated: time.Duration(own.DownTimerAdverts-1) * own.Interval}
	if p.speaker != nil && (s.Down || s.New) {
		st := p.speaker.Status()
		in.memberIsMaster = st.Other != nil && slices.Contains(p.clusterPeers, st.Other.Addr)
		if !slices.Contains(p.clusterPeers, st.LastHeard.Addr) {
			in.peer = st.LastHeard
		}
	}
	return in
}
