package api

import (
	"fmt"
	"time"
)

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
	// Reloads says what became of the tracked proxies since the last move. Deciding is true until it includes that move.
	Reloads  []ProxyReload `json:"reloads,omitempty"`
	Deciding bool          `json:"deciding,omitempty"`
}

// A ReloadOutcome says whether a node has reloaded a proxy.
type ReloadOutcome string

// The outcomes.
const (
	ReloadDone    ReloadOutcome = "done"
	ReloadPlanned ReloadOutcome = "planned"
	ReloadSkipped ReloadOutcome = "skipped"
)

// A ProxyReload says what a node does to end the keep-alive connections that drain on a tracked proxy.
type ProxyReload struct {
	Service string `json:"service"`
	// Outcome is "done", "planned" or "skipped". Why is the reason of the last two.
	Outcome ReloadOutcome `json:"outcome"`
	Why     string        `json:"why,omitempty"`
	// Lead is how long before the end of the drain a planned reload happens.
	Lead float64 `json:"lead_seconds,omitempty"`
}

// Text describes it as the action of a node.
func (r ProxyReload) Text(node string) string {
	switch r.Outcome {
	case ReloadDone:
		return fmt.Sprintf("%s has reloaded %s to end its keep-alive connections", node, r.Service)
	case ReloadPlanned:
		return fmt.Sprintf("%s reloads %s %.0fs before the drain ends, because %s", node, r.Service, r.Lead, r.Why)
	}
	return fmt.Sprintf("%s does not reload %s, so its keep-alive connections are reset when the drain ends: %s", node, r.Service, r.Why)
}
