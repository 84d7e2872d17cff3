package server

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// A machine announces an address once, and then answers its clients in frames that this node does not get.
// This file asks that machine, so that a conflict is reported for as long as it lasts.

const (
	// probeRest is the pause after each probe. It bounds the frames, however many machines claim addresses.
	probeRest = time.Second
	// probeEvery is the time between two probes of one claimant, and after its last claim.
	probeEvery = 5 * time.Second
	// maxUnanswered probes in a row end the conflict.
	maxUnanswered = 3
	// answerWithin is the time after a probe in which a claim is only the answer to it.
	answerWithin = preemptionClaims + time.Second
)

// nextProbe returns the claimant whose probe is due first, and when. It returns nil if no machine needs one.
func (b *conflictRecord) nextProbe() (next *conflict, due time.Duration) {
	for _, s := range b.seen {
		at := max(s.last, s.probedAt) + probeEvery
		if mayAnswer := s.member == "" && s.unanswered < maxUnanswered; mayAnswer && (next == nil || at < due) {
			next, due = s, at
		}
	}
	return next, due
}

func (s *conflict) noteProbe(now time.Duration) {
	s.probedAt, s.answerDue = now, true
	s.unanswered++
}

func (s *conflict) prolong(now time.Duration, at time.Time) {
	s.last, s.lastAt, s.unanswered = now, at, 0
}

// noteAnswer reports whether a claim is the answer to a probe. It then only prolongs the conflict: a defence would draw the clients back and forth.
func (b *conflictRecord) noteAnswer(now time.Duration, at time.Time, by claimant) bool {
	s := b.seen[by]
	if s == nil || !s.answerDue || now-s.probedAt > answerWithin {
		return false
	}
	s.answerDue = false
	s.prolong(now, at)
	return true
}

// probeClaimants runs until ctx ends. It sets no timer while there is no claimant.
func (c *ConflictDetector) probeClaimants(ctx context.Context) {
	for {
		select {
		case <-c.claimed:
		case <-ctx.Done():
			return
		}
		for c.probeNext(ctx) {
			if wait.Sleep(ctx, probeRest) != nil {
				return
			}
		}
	}
}

// probeNext sends at most one probe. It reports whether any claimant is left.
func (c *ConflictDetector) probeNext(ctx context.Context) bool {
	now := boottime.Now()
	c.mu.Lock()
	s, due := c.virtualIPs.nextProbe()
	if s == nil || due > now {
		c.mu.Unlock()
		return s != nil
	}
	s.noteProbe(now)
	by, link := s.claimant, s.link
	c.mu.Unlock()
	if c.stillAnswers(ctx, by, link) {
		c.mu.Lock()
		defer c.mu.Unlock()
		s.prolong(boottime.Now(), time.Now()) // the listener hears the answer only on the owner
		wait.Notify(c.suspected)
	}
	return true
}

// stillAnswers also probes on a standby, because the next owner has not heard the claim.
func (c *ConflictDetector) stillAnswers(ctx context.Context, by claimant, linkName string) bool {
	link, found := linkNamed(c.links(false), linkName)
	mac, err := net.ParseMAC(by.mac)
	if !found || err != nil {
		return false
	}
	vrrpMayServe := c.hybrid(by.addr) && !c.serves(link.Index, by.addr)
	if vrrpMayServe || !c.isVirtual(by.addr) || c.member(by.mac) != "" {
		return false
	}
	answers, err := c.host.AskMachine(ctx, link, mac, c.probeSource(link, by.addr), by.addr)
	if err != nil {
		c.log.Debug("cannot probe a machine that has claimed an address", "vip", by.addr, "mac", by.mac, "error", err)
	}
	return answers
}

func linkNamed(links []vip.Link, name string) (_ vip.Link, found bool) {
	at := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == name })
	if at < 0 {
		return vip.Link{}, false
	}
	return links[at], true
}

// probeSource returns the sender of a probe for addr. IPv6 needs one, or the answer would go to all clients. An ARP probe has none.
func (c *ConflictDetector) probeSource(link vip.Link, addr netip.Addr) netip.Addr {
	for _, a := range link.Addresses {
		own := a.Prefix.Addr()
		isLinkLocal := own.Is6() && own.IsLinkLocalUnicast()
		if addr.Is6() && isLinkLocal && !c.isVirtual(own) {
			return own
		}
	}
	return netip.Addr{}
}

// nameNewMembers marks the claims of machines that have joined since, as a keepalived's machine does in a migration.
func nameNewMembers(claims []api.Claim, s *state.State, reports map[string]health.Seen) {
	for i, c := range claims {
		for id, n := range s.Nodes {
			if c.Member == "" && slices.Contains(reports[id].MACs, c.MAC) {
				claims[i].JoinedAs = n.Name
			}
		}
	}
}
