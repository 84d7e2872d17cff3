package verdict

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// The rules in this file ask whether another machine uses an address.

const (
	// conflictFresh is how long another machine's use of an owned address is an outage. It is shown
	// for longer. Each answer of that machine to a probe counts as a use.
	conflictFresh = 30 * time.Second
	// overlapFresh replaces it between two members that are in contact, and so agree on the owner. A node reports
	// further claims only every 5 s.
	overlapFresh = 7 * time.Second
)

func conflicts(j *judge) {
	for _, n := range j.Nodes {
		for _, c := range n.Claims {
			j.locate(j.addClaim(n, c), c.Address, c.Link)
		}
		for _, c := range n.AddressClaims {
			j.locate(j.Add(duplicateNodeIP, n.Name, "%s", c.Seen), c.Address, c.Link)
		}
	}
}

// addClaim judges a claim that a node has heard as the owner.
func (j *judge) addClaim(n api.Node, c api.Claim) *api.Problem {
	// A machine that was paused may have a clock that lags.
	age := j.now.Sub(c.Last) + seconds(n.ClockOffset-j.member(j.Node.Name).ClockOffset)
	inContact := n.Alive && j.member(c.Member).Alive
	switch {
	case c.JoinedAs != "":
		p := j.Add(pastConflict, n.Name, "%s; that machine has since joined as %s", c.Seen, c.JoinedAs)
		p.Fix = noFix
		return p
	case c.Member == "":
		return j.addStranger(n, c, age)
	case age >= conflictFresh, inContact && age >= overlapFresh:
		return j.Add(pastOverlap, n.Name, "%s and %s both answered for %s, last at %s", n.Name, c.Member, c.Address, display.UTC(c.Last))
	}
	p := j.Add(twoOwners, n.Name, "TWO NODES CLAIM %s: %s owns it, and %s", c.Address, n.Name, c.Seen)
	p.Fix = hint.Say("if keepalived on %s has this address, stop and disable it; otherwise, if this lasts, stop raftvip there, and check its interfaces", c.Member)
	return p
}

// addStranger judges the claim of a machine that is no member.
func (j *judge) addStranger(n api.Node, c api.Claim, age time.Duration) *api.Problem {
	kind, text := addressConflict, c.Seen
	if age >= conflictFresh {
		kind = pastConflict
	}
	if slices.ContainsFunc(j.Groups, func(g api.Group) bool { return g.Owner == n.Name }) {
		text += "; " + n.Name + " owns and defends the address"
	}
	p := j.Add(kind, n.Name, "%s", text)
	switch {
	case j.Config.Migrated:
		p.Fix = p.Fix.Under("that machine may still run keepalived: to print the line that migrates it, run: raftvip migrate; otherwise")
	case len(j.VRRP) > 0, hasVRRPMAC(c):
		p.Fix = p.Fix.Under("that machine may run keepalived or another VRRP router: make it agree with this cluster (docs/hybrid.md), or")
	}
	return p
}

// hasVRRPMAC reports whether a claim came from a virtual router's MAC address (RFC 9568, section 7.3).
func hasVRRPMAC(c api.Claim) bool {
	return strings.HasPrefix(c.MAC, "00:00:5e:00:01:") || strings.HasPrefix(c.MAC, "00:00:5e:00:02:")
}
