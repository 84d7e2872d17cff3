package api

import "github.com/raftvip/raftvip/internal/api/hint"

// Paths for the tie-breaker of a pair.
const (
	// PathTiebreak tests the tie-breaker from both nodes, and describes it.
	PathTiebreak = "/v1/tiebreak"
	// PathTiebreakSet tests another tie-breaker, and turns it on.
	PathTiebreakSet = "/v1/tiebreak-set"
	// PathTiebreakLogin prepares both nodes to log in to an ssh register.
	PathTiebreakLogin = "/v1/tiebreak-login"
)

// A TiebreakRequest names a tie-breaker.
type TiebreakRequest struct {
	// Setting is what follows the keyword tiebreak in a configuration file.
	Setting string `json:"setting"`
}

// A TiebreakLoginRequest names an ssh register. A node that the server refuses creates a key.
type TiebreakLoginRequest struct {
	// Setting is the register's location.
	Setting string `json:"setting"`
	// HostKey, in ssh's wire format, is pinned on each node that knows no key of the server.
	HostKey []byte `json:"host_key,omitempty"`
}

// TiebreakLogins says what the nodes still need in order to log in.
type TiebreakLogins struct {
	// Nodes has this node first. It is empty unless both nodes of a pair can take part.
	Nodes []TiebreakLogin `json:"nodes,omitempty"`
}

// A TiebreakLogin is the result of one node's attempt to log in.
type TiebreakLogin struct {
	Name string `json:"name"`
	// HostKey is the server's key in ssh's wire format. Trusted is true if the node has pinned it.
	HostKey []byte `json:"host_key"`
	Trusted bool   `json:"trusted"`
	// Refused is the node's Ed25519 public key, of 32 bytes, if the server does not accept it yet.
	Refused []byte `json:"refused,omitempty"`
	// Dropbear is true if the server is Dropbear.
	Dropbear bool `json:"dropbear,omitempty"`
}

// IsRouted reports whether a cluster is a pair under tiebreak routed. It is false for nil.
func (t *Tiebreak) IsRouted() bool { return t != nil && t.Mode == "routed" }

// Tiebreak is the state of the third vote of a pair.
type Tiebreak struct {
	// Mode is off, owner, lan, cloud, routed or register. Setting is the same as an operator writes it.
	Mode    string `json:"mode"`
	Setting string `json:"setting"`
	// Promise says what the pair survives, and whether two nodes can answer.
	Promise string `json:"promise"`
	// Pending is true while the setting is being chosen or put in force.
	Pending bool `json:"pending,omitempty"`
	// Ready is true if the tie-breaker would let either node go on without the other now.
	Ready bool `json:"ready"`
	// Holder is the node that holds the third vote, or "" if this node knows of none.
	Holder string `json:"holder,omitempty"`
	// Round counts how often the vote has been returned under this setting.
	Round uint64 `json:"round"`
	// Gateway is the host that this node asks in mode lan, or "".
	Gateway string `json:"gateway,omitempty"`
	// FiltersARP is true if the network drops or answers the nodes' ARP probes, as in many clouds.
	FiltersARP bool `json:"filters_arp,omitempty"`
	// NoLAN says why lan cannot give a pair its failover, whatever is repaired. It is "" unless the pair lacks one.
	NoLAN string `json:"no_lan,omitempty"`
	// Unchosen is true until an operator has set a tie-breaker, or the usual one has passed its test.
	Unchosen bool `json:"unchosen,omitempty"`
	// SuitsRouted is true if such a pair is new, has no single writer, and has a hook or an announcer that can deliver its addresses.
	SuitsRouted bool `json:"suits_routed,omitempty"`
	// Nodes has this node first. It is empty unless the cluster is a pair with a third vote.
	Nodes []TiebreakNode `json:"nodes,omitempty"`
	// Away is set while the other node of a pair with a third vote does not respond.
	Away *AwayPeer `json:"away,omitempty"`
	// Problems lists what an operator should know or fix, worst first.
	Problems []TiebreakProblem `json:"problems,omitempty"`
}

// An AwayPeer is the node of a pair that does not respond.
type AwayPeer struct {
	Name string `json:"name"`
	// Stopped is true if its daemon has said that it stops.
	Stopped bool `json:"stopped,omitempty"`
	// Runs is true while its frames arrive on the LAN. Serves has the IDs of the groups that it serves.
	Runs   bool     `json:"runs,omitempty"`
	Serves []string `json:"serves,omitempty"`
	// Gone is true if the LAN shows no sign of it, although the gateway answers this node. It then serves nobody on this LAN.
	Gone bool `json:"gone,omitempty"`
	// Unreplaced is true if this node reaches the cloud's API, but its own condition or a deleted address keeps it from taking over.
	Unreplaced bool `json:"unreplaced,omitempty"`
	// Unconfirmed is true if this node has taken over, but the cloud's API still lists the addresses on another machine.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// MayServe is true if this node would not notice that its peer serves: under tiebreak routed, or as an owner that cannot reach the cloud's API either.
	MayServe bool `json:"may_serve,omitempty"`
}

// A TiebreakNode is one node's part in the tie-breaker.
type TiebreakNode struct {
	Name string `json:"name"`
	// Stance is shared, holder or out, or "" if it is unknown.
	Stance string `json:"stance,omitempty"`
	// Tested is true once the node has tested the register or the LAN. Fault says why that failed.
	Tested bool   `json:"tested"`
	Fault  string `json:"fault,omitempty"`
	// Claim is how long the node would need to obtain the vote from a register.
	Claim float64 `json:"claim_seconds,omitempty"`
}

// A TiebreakProblem is a fault of the tie-breaker, or a limit of it.
type TiebreakProblem struct {
	What string    `json:"what"`
	Fix  hint.Hint `json:"fix"`
	// Awaits names the nodes whose start would explain the problem. Such a problem ends by itself.
	Awaits []string `json:"awaits,omitempty"`
}

// HasThirdVote reports whether the cluster is a pair in which one node can be a majority. t may be nil.
func (t *Tiebreak) HasThirdVote() bool { return t != nil && len(t.Nodes) > 0 }
