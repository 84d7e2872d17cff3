package conflict

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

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

// probeClaimants runs until ctx ends. It sets no timer while there is no claimant.
func (c *Detector) probeClaimants(ctx context.Context) {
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
func (c *Detector) probeNext(ctx context.Context) bool {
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
func (c *Detector) stillAnswers(ctx context.Context, by claimant, linkName string) bool {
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
func (c *Detector) probeSource(link vip.Link, addr netip.Addr) netip.Addr {
	for _, a := range link.Addresses {
		own := a.Prefix.Addr()
		isLinkLocal := own.Is6() && own.IsLinkLocalUnicast()
		if addr.Is6() && isLinkLocal && !c.isVirtual(own) {
			return own
		}
	}
	return netip.Addr{}
}
