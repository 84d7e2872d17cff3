package api

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

// A Conflict is an address conflict: another machine uses an address that the node owns or advertises.
// It is reported to other nodes and to operators.
type Conflict struct {
	Addr netip.Addr `json:"addr"`
	MAC  string     `json:"mac"`
	Link string     `json:"link"` // interface on which it was heard
	Port string     `json:"port,omitempty"`
	// Member is the machine's name, empty for one that is no member.
	Member string `json:"member,omitempty"`
	Count  uint64 `json:"count"`
	// First and Last are by the wall clock of the node that heard the claims.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
}

// who names the machine.
func (c Conflict) who() string {
	s := c.MAC
	if c.Member != "" {
		s = c.Member + " (" + c.MAC + ")"
	}
	s += " on " + c.Link
	if c.Port != "" {
		s += ", bridge port " + c.Port
	}
	return s
}

// Text describes the conflict as the owner of the address saw it.
func (c Conflict) Text() string {
	return fmt.Sprintf("%s is claimed by %s: %s, last at %s", c.Addr, c.who(), c.times(), display.UTC(c.Last))
}

// DuplicateIPText describes a conflict for the node's advertised IP address. itself names the node's own
// machine; the claimant is the second machine.
func (c Conflict) DuplicateIPText(node, itself string) string {
	return fmt.Sprintf("two machines use the address %s of node %s: %s and %s, heard %s since %s, last at %s",
		c.Addr, node, itself, c.who(), c.times(), display.UTC(c.First), display.UTC(c.Last))
}

func (c Conflict) times() string {
	if c.Count == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", c.Count)
}
