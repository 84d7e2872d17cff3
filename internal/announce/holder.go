package announce

import (
	"slices"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
)

// A provider goes on delivering to the same machine while its API is down. The nodes therefore tell each other
// which of them it has last confirmed, so that this outlives the restart of a daemon.

// followHolder updates the last confirmed holder from the other nodes' announcers and from this node's own answers.
func (t *task) followHolder(self string, peers map[string][]api.Announcer) {
	if !t.by.MovesByAPI() {
		return
	}
	last, addresses := &t.report.Confirmed, t.status().Addresses
	for _, all := range peers {
		for _, theirs := range all {
			if theirs.Confirmed.Seq > last.Seq && slices.Equal(theirs.Addresses, addresses) {
				*last = theirs.Confirmed
			}
		}
	}
	elsewhere := !t.report.Here && t.report.Holder != ""
	switch {
	case t.report.Here && last.Node != self:
		*last = api.Confirmed{Node: self, Seq: last.Seq + 1}
	case elsewhere && last.Node == self:
		*last = api.Confirmed{Seq: last.Seq + 1}
	}
	_, t.peerHolds = peers[last.Node]
	t.holds, t.onlyPeerHolds = last.Node == self, t.peerHolds && len(peers) == 1
}

// leavesWithHolder reports whether this node would serve nobody, while the holder may still answer without its daemon.
func (a *Announcers) leavesWithHolder(t *task) bool {
	return t.byProvider && t.peerHolds && a.Useless != nil && a.Useless(t.group)
}

// excuses reports whether a failure of the API is no reason to prefer another node.
func (t *task) excuses(class message.Class) bool {
	needsNoAPI := t.holds && class != message.Config
	// The holder answers meanwhile, so a move back would gain nothing, and would end the attempts.
	keepsTrying := t.byProvider && t.onlyPeerHolds && !class.Lasting()
	return needsNoAPI || keepsTrying
}
