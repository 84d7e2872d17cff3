package api

import "time"

// PathConnections asks how far a node has drained.
const PathConnections = "/v1/connections"

// Connections counts a node's TCP connections to addresses that have moved.
type Connections struct {
	// Draining is the number that the node still serves as a previous owner. It resets the last of
	// them at Until, by its own clock. Until is omitted if no address drains.
	Draining int       `json:"draining"`
	Until    time.Time `json:"until,omitzero"`
	// Finished counts those that ended while they drained, and Reset those that the node gave up, since
	// its daemon started.
	Finished uint64 `json:"finished"`
	Reset    uint64 `json:"reset"`
	// Tickled counts the connections of previous owners whose clients the node has sent a tickle ACK.
	Tickled uint64 `json:"tickled"`
	// Known is the number of other nodes' connections that the node would tickle after a failover. Only
	// the node that answers the request reports it.
	Known int `json:"known,omitempty"`
}

// ConnectionsRequest names a node, and optionally one of its ownership groups.
type ConnectionsRequest struct {
	Node  string `json:"node"`
	Group string `json:"group,omitempty"`
}

// DrainProgress says whether a node still serves clients.
type DrainProgress struct {
	Connections
	// Owns is true if the node owns a group. Busy is true until the connections of its last moves have
	// finished or are reset.
	Owns bool `json:"owns"`
	Busy bool `json:"busy"`
	// Undrained counts the connections that planned moves have reset only because draining was off, since the
	// daemon started. Resetting is true until it includes the last move.
	Undrained uint64 `json:"undrained,omitempty"`
	Resetting bool   `json:"resetting,omitempty"`
}
