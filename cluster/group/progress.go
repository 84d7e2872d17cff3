package group

import "github.com/raftvip/raftvip/internal/transport/identity"

// progress records what other nodes have on disk in one group, so that a rollback is detected.
type progress struct {
	holders *identity.Incarnations
	group   string // "" for the default group
}

// record does nothing if p is nil.
func (p *progress) record(node Sender, at identity.Position) {
	switch {
	case p == nil:
	case p.group == "":
		p.holders.Acknowledged(node.ID, node.Boot, at)
	default:
		p.holders.AcknowledgedIn(node.ID, node.Boot, identity.Positions{p.group: at})
	}
}
