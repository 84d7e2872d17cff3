package policy

import (
	"slices"
	"time"
)

// A leader can lose its clients and its peer with one cable, and keep its majority with a witness behind another card.
// Only that witness can then reach the peer, so the group travels through it.

const (
	// relayAfter is the time in which all members have answered a new leader.
	relayAfter = time.Second
	// relayBackAfter applies to a leader that has the group from the witness. A witness of 0.8.0 or older
	// hands it back even to an unplugged node.
	relayBackAfter = 5 * time.Second
)

// Relay amends a decision of [Step] for a leader that has led for the given time. A leader that has lost a node, and
// can serve no client, hands over to a witness. owns tells whether it still has the addresses.
func Relay(d Decision, led time.Duration, owns bool, self Node, nodes []Node) Decision {
	var why ground
	switch {
	case d.Transfer || self.Witness || self.IsStopping():
		return d
	case self.barred() != "" && !owns: // the release comes first, because VRRP peers wait for it
		why = whyBarred(self)
	case self.barred() == "" && self.Coverage.Unplugged:
		why = ground{shortCause(owns), self.whyShort(owns)}
	default:
		return d
	}
	lost := slices.IndexFunc(nodes, func(n Node) bool { return n.ID != self.ID && n.isLost() })
	via := slices.IndexFunc(nodes, func(n Node) bool { return n.Witness && n.Voter && n.Connected })
	if lost < 0 || via < 0 {
		return d
	}
	if tooSoon := led < relayAfter || nodes[via].HandedOver && led < relayBackAfter; tooSoon {
		return d
	}
	d.Transfer, d.Relayed, d.To, d.Cause = true, true, nodes[via].ID, why.cause
	d.Reason = why.text + "; the witness " + nodes[via].name() + " may still reach " + nodes[lost].name()
	return d
}

// isLost reports whether the leader has no contact with a node that could own.
func (n Node) isLost() bool { return n.Voter && !n.Connected && n.barred() == "" }

// leaveAsWitness keeps the group while all candidates are unplugged. They would only relay it again, and the
// witness sees whose link returns first.
func leaveAsWitness(self Node, candidates []Node) Decision {
	plugged := slices.DeleteFunc(slices.Clone(candidates), func(n Node) bool { return n.Coverage.Unplugged })
	why := whyBarred(self)
	if len(plugged) == 0 {
		for _, n := range candidates {
			why.text += "; " + n.whyShort(false)
		}
	}
	return leave(why, plugged)
}
