package verdict

import (
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// The rules in this file ask whether another machine uses an address.

const (
	// conflictFresh is how long another machine's use of an owned address is an outage. It is shown
	// for longer.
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
	case c.Member == "" && age < conflictFresh:
		return j.Add(addressConflict, n.Name, "%s; %s owns and defends the address", c.Seen, n.Name)
	case c.Member == "":
		return j.Add(pastConflict, n.Name, "%s; %s owns and defends the address", c.Seen, n.Name)
	case age >= conflictFresh, inContact && age >= overlapFresh:
		return j.Add(pastOverlap, n.Name, "%s and %s both answered for %s, last at %s", n.Name, c.Member, c.Address, display.UTC(c.Last))
	}
	p := j.Add(twoOwners, n.Name, "TWO NODES CLAIM %s: %s owns it, and %s", c.Address, n.Name, c.Seen)
	p.Fix = "if this lasts, stop raftvip on " + c.Member + ", and check its interfaces"
	return p
}
