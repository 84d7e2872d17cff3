package lan

import "time"

// This file has the rule "A carrier is evidence enough" of ../DESIGN.md. It is pure.

// carrierFacts decide whether a node may own without an answer of the gateway or the peer.
type carrierFacts struct {
	// hasCarrier means that some link with addresses has one.
	hasCarrier bool
	// noGateway means that the pair has no gateway to ask, and waived that an operator has told this node to do without it.
	noGateway, waived bool
	// peerGone is the result of the deadTimer.
	peerGone bool
	// notes is what the daemons had told each other when they lost the heartbeats.
	notes notes
	// advertised means that the peer has advertised since then. peer has the flags of its last advertisement.
	advertised bool
	peer       flags
	// gatewayAnswered means that the gateway has answered this node since then, and cutOff that it has not for a timeout.
	gatewayAnswered, cutOff bool
}

type notes struct{ peerStops, missesGateway, peerMissesGateway bool }

// suffices reports whether a carrier is evidence enough.
func (c carrierFacts) suffices() bool {
	var (
		noArbiter       = c.noGateway || c.waived
		peerStops       = c.notes.peerStops
		bothMissGateway = c.notes.missesGateway && c.notes.peerMissesGateway
	)
	if c.advertised { // an advertisement is newer than the notes
		answeredNeither := !c.gatewayAnswered && !c.peer.has(connected|justAnswered)
		bothCutOff := c.cutOff && c.peer.has(cutOff)
		peerStops, bothMissGateway = c.peer.has(stopping), bothMissGateway && answeredNeither || bothCutOff
	}
	return c.hasCarrier && (noArbiter || peerStops || bothMissGateway || c.peerGone)
}

// evidenceAt returns the instant from which a lease may count, or 0. answered is when this node sent the
// newest question that the gateway has answered, and acked the newest advertisement that the peer has acknowledged.
func (c carrierFacts) evidenceAt(now, answered, acked time.Duration) time.Duration {
	if c.suffices() {
		return now
	}
	return max(answered, acked)
}
