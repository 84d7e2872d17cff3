package group

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
)

// This file has the lease rules that apply only to a pair. internal/pair/DESIGN.md argues them.

// pairing is the fence's state for a pair. The fence's lock guards it.
type pairing struct {
	vote     *pair.Vote    // nil if this node never uses a third vote
	lateness time.Duration // Options.Lateness
	// contactAt is when the peer last supported this leader, or obtained this voter's promise.
	contactAt time.Duration
	// contestedUntil is one lease length after the newest request that the peer answered as a stand-in.
	contestedUntil time.Duration
	// lanUntil is the end of the lease that the LAN has given, and lanTerm the term of its gate.
	lanTerm  uint64
	lanUntil time.Duration
	// backedUntil is the latest end of a lease from the voters that the sink was given.
	backedUntil time.Duration
	closed      bool
}

// thirdVoterOf returns the third voter among voters, or "". Beside more than two nodes it would not
// act as a lawful voter, so it is ignored there.
func thirdVoterOf(voters []string) string {
	if i := slices.IndexFunc(voters, state.IsThirdVoter); i >= 0 && len(voters) <= 3 {
		return voters[i]
	}
	return ""
}

// grantLocked returns what this node may do with the group's third voter.
func (f *fence) grantLocked() pair.Grant {
	grant := f.pair.vote.Grant()
	hasLeft := f.pair.closed || f.fencedOut != ""
	if grant.Voter == "" || hasLeft {
		return pair.Grant{}
	}
	voters := f.votersLocked()
	if thirdVoterOf(voters) != grant.Voter {
		return pair.Grant{}
	}
	// The holder has removed its peer, and is about to be the only voter.
	grant.LAN = grant.LAN && len(voters) == 3
	return grant
}

func (f *fence) grant() pair.Grant {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.grantLocked()
}

// shuns reports whether this node lets its promise to the peer end, in order to stand in.
func (f *fence) shuns() bool { return f.pair.vote.Grant().LAN && f.pair.vote.Shuns(f.now()) }

// countThirdVoterLocked lets a held third voter support the lease. The clock is read before the
// grant, so no such support is younger than the start of a rest.
func (f *fence) countThirdVoterLocked() {
	now := f.now()
	if grant := f.grantLocked(); grant.Backs() {
		f.acks.Acknowledge(f.leading, grant.Voter, now, f.leaseLengthLocked(now))
	}
}

// withdrawRelease lets a holder own again after a release, without the peer's consent. The peer can
// win only with this node's vote, which revokes the lease first.
func (f *fence) withdrawRelease() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if grant := f.grantLocked(); grant.Backs() {
		f.acks.Withdraw(f.leading)
		f.renewLocked()
	}
}

// outliveReleaseLocked withdraws a release whose voters have all been removed, and so can neither confirm
// that nor use it. Only the leader of a pair can remove voters while it is released.
func (f *fence) outliveReleaseLocked() {
	if !f.acks.Released(f.leading) {
		return
	}
	voters := f.votersLocked()
	_, released := f.acks.AwaitingRenewal(f.leading)
	allRemoved := !slices.ContainsFunc(released, func(v string) bool { return slices.Contains(voters, v) })
	if len(released) > 0 && allRemoved {
		f.acks.Withdraw(f.leading)
	}
}

// contactLocked records that the peer was there at an instant.
func (f *fence) contactLocked(at time.Duration) {
	p := &f.pair
	p.contactAt = max(p.contactAt, at)
	inPair := p.vote.Grant().Voter != "" && !p.closed && !f.outgrewPairLocked()
	if inPair {
		f.timers.peer.Reset(p.contactAt + pair.QuietAfter(f.paceLocked()) - f.now())
	}
}

// contested records a reply of a stand-in to a request that was sent at an instant.
func (f *fence) contested(sent time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pair.contestedUntil = max(f.pair.contestedUntil, sent+f.length)
}

// receivesUntil returns until when a node of a pair is not isolated although no reply supports its lease, or 0.
// The node hears the gateway, or a peer that stands in.
func (f *fence) receivesUntil() (until time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	until = max(f.pair.lanUntil, f.pair.contestedUntil)
	if until <= f.now() {
		return 0
	}
	return until
}

// outgrewPairLocked reports whether the group has enough voters without a tie-breaker.
func (f *fence) outgrewPairLocked() bool {
	voters := f.votersLocked()
	return len(voters) > 2 && thirdVoterOf(voters) == ""
}

// alarmPair tells the tie-breakers that this node's role may have changed, if that concerns them.
func (f *fence) alarmPair() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pair.vote != nil && !f.outgrewPairLocked() {
		f.pair.vote.Alarm()
	}
}

// watchContact arms the alarm after this node has become one of a pair.
func (f *fence) watchContact() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.contactLocked(f.pair.contactAt)
}

// paceLocked follows a longer timeout only when the lease does. The tie-breaker would otherwise miss the end of a short lease.
func (f *fence) paceLocked() time.Duration {
	length := f.length
	if f.leading != 0 {
		length = f.leaseLengthLocked(f.pair.contactAt)
	}
	return paceOfBeats(f.promise.Length(), length, f.pair.lateness)
}

// closePair ends the use of the third vote and of the LAN, before the group shuts down.
func (f *fence) closePair() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pair.closed = true
	f.timers.peer.Stop()
}

// onLANLocked reports whether a lease from the LAN runs. Meanwhile nothing that this node sends may
// support a lease of its peer.
func (f *fence) onLANLocked() bool { return f.pair.lanUntil != 0 && f.pair.lanUntil > f.now() }

// lanLease returns the term and the end of a running lease from the LAN, or zeros.
func (f *fence) lanLease() (term uint64, until time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.onLANLocked() {
		return 0, 0
	}
	return f.pair.lanTerm, f.pair.lanUntil
}

func (f *fence) onLAN() bool {
	_, until := f.lanLease()
	return until != 0
}

// leaseFromLAN gives a lease that starts at asked. Unless take is set, another lease must still run:
// once the addresses were silent, the peer may have taken them.
func (f *fence) leaseFromLAN(asked time.Duration, take bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, now := &f.pair, f.now()
	until := min(asked, now) + f.length
	permitted := f.grantLocked().LAN && !f.startupHold
	switch {
	case !permitted || until <= now:
		return false
	case f.onLANLocked():
	case f.untilLocked() > now, take && f.promise.Remaining(now, f.self) <= 0:
		p.lanTerm = max(f.newest, firstTerm)
	default:
		return false
	}
	p.lanUntil = max(p.lanUntil, until)
	f.renewLANLocked()
	return true
}

func (f *fence) renewLANLocked() {
	if p := &f.pair; f.onLANLocked() {
		p.lanTerm = max(p.lanTerm, f.leading)
		f.sink.Renew(p.lanTerm, p.lanUntil)
	}
}

// revokeAtSinkLocked silences the addresses after the loss of leadership, unless the LAN still
// permits them. The gate then keeps its deadline, so the lease from the LAN must cover that.
func (f *fence) revokeAtSinkLocked(term uint64) {
	if f.onLANLocked() && f.grantLocked().LAN {
		f.pair.lanUntil = max(f.pair.lanUntil, f.pair.backedUntil)
		return
	}
	f.silenceLocked(term)
}

// silenceLocked ends the lease of term at the sink, and any lease from the LAN.
func (f *fence) silenceLocked(term uint64) {
	if f.onLANLocked() {
		term = max(term, f.pair.lanTerm)
	}
	f.sink.Revoke(term)
	f.pair.lanUntil = 0
}

// yieldLAN ends the lease from the LAN.
func (f *fence) yieldLAN() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.silenceLocked(f.pair.lanTerm)
}

// pairView returns the fence's part of a pair.View.
func (f *fence) pairView() pair.View {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.now()
	return pair.View{
		Voter: thirdVoterOf(f.votersLocked()), Leader: f.leaders[0].NodeID, Leading: f.leading != 0,
		Blocked: f.startupHold || f.fencedOut != "" || f.pair.closed,
		Backed:  f.untilLocked() > now, OnLAN: f.onLANLocked(), Silence: now - f.pair.contactAt,
		Contested: f.leading != 0 && f.pair.contestedUntil > max(now, f.pair.contactAt+f.length),
		Bound:     f.promise.Remaining(now, f.self), Promise: f.promise.Length(), Pace: f.paceLocked(), Retiming: now < f.longUntil,
	}
}
