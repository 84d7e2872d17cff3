package policy

import (
	"slices"
	"time"
)

// A leader can lose its clients and its peer with one cable, and keep its majority with a witness behind another card.
// Only that witness can then reach the peer, so the group travels through it.

const (
	// relayAfter is the time in which two nodes that lose their addresses with one switch find each other over another card.
	relayAfter = 2500 * time.Millisecond
	// hookRaisesLinkWithin replaces it for an owner whose hook for MASTER may be about to raise the link.
	hookRaisesLinkWithin = 10 * time.Second
	// steadyAfter is how long a link must work until its earlier drops no longer count.
	steadyAfter = 10 * time.Second
	// longDrop is a drop that a relay would have ended. A leader that has outlasted it has probably seen a switch restart.
	longDrop = 2 * relayAfter
)

// Drops adds up the times in which a leader could not serve, so that a link that flaps does not begin the
// wait for a relay anew. The zero value knows of none.
type Drops struct {
	unable bool
	// since is when unable last changed, and earlier the sum of the drops before that.
	since, earlier time.Duration
}

// Note records whether the leader can serve, and returns its Tenure.Unable.
func (d *Drops) Note(now time.Duration, canServe bool) time.Duration {
	switch lasted := now - d.since; {
	case canServe && d.unable && lasted < longDrop:
		*d = Drops{since: now, earlier: d.earlier + lasted}
	case canServe && d.unable: // a switch that has restarted may drop its ports once more
		*d = Drops{}
	case !canServe && !d.unable && lasted < steadyAfter:
		d.unable, d.since = true, now
	case !canServe && !d.unable:
		*d = Drops{unable: true, since: now}
	}
	if !d.unable {
		return 0
	}
	return d.earlier + now - d.since
}

// A Tenure is what a leader has done in its term.
type Tenure struct {
	// Unable is the time for which it could not serve, by [Drops].
	Unable time.Duration
	// Owns means that it has the addresses now, and WasFit that it has ever had a carrier and no fault.
	Owns, WasFit bool
}

// Relay amends a decision of [Step]. A leader that has lost a node, and can serve no client, hands over to a witness.
func Relay(d Decision, t Tenure, self Node, nodes []Node) Decision {
	var why ground
	switch {
	case d.Transfer || self.Witness || self.IsStopping():
		return d
	case self.barred() != "" && !t.Owns: // the release comes first, because VRRP peers wait for it
		why = whyBarred(self)
	case self.barred() == "" && self.Coverage.Unplugged:
		why = ground{shortCause(t.Owns), self.whyShort(t.Owns)}
	default:
		return d
	}
	lost := slices.IndexFunc(nodes, func(n Node) bool { return n.ID != self.ID && n.isLost() })
	via := slices.IndexFunc(nodes, func(n Node) bool { return n.Witness && n.Voter && n.Connected })
	if lost < 0 || via < 0 {
		return d
	}
	// A witness that has handed the group back has found no better node.
	if cameBack := nodes[via].HandedOver && !t.WasFit; cameBack {
		return d
	}
	if t.Unable < t.relayDelay(self) {
		d.NextCheck = min(d.NextCheck, returnCheck)
		return d
	}
	d.Transfer, d.Relayed, d.To, d.Cause = true, true, nodes[via].ID, why.cause
	d.Reason = why.text + "; the witness " + nodes[via].name() + " may still reach " + nodes[lost].name()
	return d
}

func (t Tenure) relayDelay(self Node) time.Duration {
	if t.Owns && !t.WasFit && self.HasMasterHook {
		return hookRaisesLinkWithin
	}
	return relayAfter
}

// isLost reports whether the leader has no contact with a node that could own.
func (n Node) isLost() bool { return n.Voter && !n.Connected && n.barred() == "" }

// leaveAsWitness keeps the group while all candidates are unplugged. They would only relay it again, and the
// witness sees whose link returns first.
func leaveAsWitness(self Node, candidates, all []Node) Decision {
	plugged := slices.DeleteFunc(slices.Clone(candidates), func(n Node) bool { return n.Coverage.Unplugged })
	why := whyBarred(self)
	for _, n := range all {
		switch {
		case len(plugged) > 0 || n.Witness || !n.Connected:
		case n.barred() != "":
			why.text += "; " + whyBarred(n).text
		case n.Coverage.Unplugged:
			why.text += "; " + n.whyShort(false)
		}
	}
	return leave(why, plugged)
}
