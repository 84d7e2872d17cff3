package api

import "time"

// An OwnerEvent reports the owner of a group, as far as the sending node knows.
type OwnerEvent struct {
	// At is when the node saw the change, by its own clock.
	At    time.Time `json:"at"`
	Group string    `json:"group"`
	// Owner is a node name, or "" if there is no owner.
	Owner string `json:"owner"`
	// Unknown is true if the node cannot tell which node is the owner; Owner is then "".
	Unknown bool `json:"owner_unknown,omitempty"`
	// Term increases with each owner of the group.
	Term uint64 `json:"term"`
	// Why is the reason as text. Its wording may change.
	Why string `json:"why"`
}
