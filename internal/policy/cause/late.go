package cause

import "strings"

// This file has the words for what becomes known only after a move.

const lostCarrier = " had lost its carrier"

// LostCarrier is the clause that says why a node had fallen silent. Its wording must never change.
func LostCarrier(node string) string { return node + lostCarrier }

// BySilence reports whether a takeover has only followed a silence, and does not know its cause.
func (c Cause) BySilence() bool {
	switch c {
	case Election, Relayed, StandIn, QuorumBack, LeaseRegained:
		return true
	}
	return false
}

// AfterOwner corrects the reason of a takeover by a node that did not know that another one had owned just before.
func AfterOwner(node, reason string) string {
	if Of(reason) == LeaseRegained {
		return Election.Text() + ": " + node + " had taken over in the meantime"
	}
	return strings.NewReplacer(Relayed.Text(node)+": ", "", " "+node+", which led without owning, was", " "+node+" was").Replace(reason)
}
