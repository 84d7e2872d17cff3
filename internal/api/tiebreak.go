package api

import "time"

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

// Tiebreak is the state of the third vote of a pair.
type Tiebreak struct {
	// Mode is off, owner, lan or register. Setting is the same as an operator writes it.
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
	What string `json:"what"`
	Fix  string `json:"fix"`
}

// Paths of the control socket of a witness for many clusters.
const (
	PathWitnessList   = "/v1/witness/list"
	PathWitnessAdd    = "/v1/witness/add"
	PathWitnessRemove = "/v1/witness/remove"
)

// A WitnessAdd makes a witness join one more cluster.
type WitnessAdd struct {
	// Host is the HOST[:PORT] of a member, and Token is a join token of its cluster.
	Host  string `json:"host"`
	Token string `json:"token"`
	// Name is the witness's name in that cluster, and Advertise is the HOST[:PORT] at which the
	// members reach it. If either is empty, the witness chooses it.
	Name      string `json:"name,omitempty"`
	Advertise string `json:"advertise,omitempty"`
	// Replace replaces a dead member of the same name.
	Replace bool `json:"replace,omitempty"`
}

// A WitnessRemove makes a witness leave a cluster.
type WitnessRemove struct {
	// Cluster is a cluster ID as in WitnessCluster, or a prefix of one.
	Cluster string `json:"cluster"`
	// Force deletes the cluster's data even if the cluster does not confirm the removal.
	Force bool `json:"force,omitempty"`
}

// WitnessState is the state of a witness in one cluster.
type WitnessState string

// States of a witness in a cluster.
const (
	WitnessVotes    WitnessState = "votes"
	WitnessJoining  WitnessState = "joining"    // it is admitted and does not vote yet
	WitnessNoLeader WitnessState = "leaderless" // it votes, and hears no leader
	WitnessRemoved  WitnessState = "removed"    // the cluster has removed it
	WitnessFault    WitnessState = "fault"      // a local fault stops it from voting
	WitnessStopped  WitnessState = "stopped"    // no daemon runs
)

// A WitnessCluster is one of the clusters that a witness votes in.
type WitnessCluster struct {
	Cluster string       `json:"cluster"`
	Name    string       `json:"name"` // of the witness there
	Address string       `json:"address,omitempty"`
	State   WitnessState `json:"state"`
	// Leader is the name of the leader, or "". LeaderHeard is the time in seconds since the
	// witness heard it, -1 for never.
	Leader      string   `json:"leader,omitempty"`
	LeaderHeard float64  `json:"leader_heard"`
	Voters      int      `json:"voters"`
	Members     []string `json:"members,omitempty"`
	// Groups is the number of ownership groups that the witness votes in.
	Groups int `json:"groups"`
	// Disk is the size of the witness's log for this cluster, in bytes.
	Disk   int64    `json:"disk"`
	Faults []string `json:"faults,omitempty"`
}

// A WitnessStatus is what a witness knows of its clusters.
type WitnessStatus struct {
	API     int       `json:"api"`
	Program string    `json:"program,omitempty"`
	Running bool      `json:"running"`
	Listen  string    `json:"listen,omitempty"`
	Started time.Time `json:"started,omitzero"`
	// Memory is the memory that the process uses, in bytes.
	Memory   int64            `json:"memory,omitempty"`
	Clusters []WitnessCluster `json:"clusters"`
}
