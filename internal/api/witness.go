package api

import "time"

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
