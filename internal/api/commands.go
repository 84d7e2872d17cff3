package api

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// TransferRequest asks for a planned move. An empty Node selects the best other node.
type TransferRequest struct {
	// Group is the ID or name of the group; it may be "" if there is only one.
	Group string `json:"group,omitempty"`
	Node  string `json:"node,omitempty"`
	// Reason is recorded in the history. If empty, the history says that an operator asked.
	Reason string `json:"reason,omitempty"`
	// Preemptible allows a node with a higher priority to take over from the new owner.
	Preemptible bool `json:"preemptible,omitempty"`
	// DrainConnections replaces drain_connections for this move.
	DrainConnections *time.Duration `json:"drain_connections,omitempty"`
}

// DrillRequest asks for a drill of a group.
type DrillRequest struct {
	// Group is the ID or name of the group; it may be "" if there is only one.
	Group string `json:"group,omitempty"`
}

// NoteRequest adds a remark to the newest move to a node.
type NoteRequest struct {
	Group string `json:"group,omitempty"` // ID, "" for the default one
	To    string `json:"to"`
	Note  string `json:"note"`
}

// LossRequest makes the leader record a quorum loss in the history.
type LossRequest struct {
	At  time.Time     `json:"at"` // when it began
	For time.Duration `json:"for"`
	// Missing are the names of the voters that did not answer.
	Missing []string `json:"missing"`
	// StoodIn is for how long of that time the sender served without its peer.
	StoodIn time.Duration `json:"stood_in,omitempty"`
}

// RecoveryPlan describes the effect of recovering a cluster whose majority is lost permanently.
type RecoveryPlan struct {
	// Replaceable names the silent peer of a pair, if it can be replaced without a recovery.
	Replaceable string `json:"replaceable,omitempty"`
	Node        string `json:"node"` // the node that would restart the cluster
	Cluster     string `json:"cluster"`
	Voters      int    `json:"voters"`
	// Ended is set if the cluster was already recovered without this node and no member of the
	// recovered cluster answers. It describes that recovery.
	Ended string `json:"ended,omitempty"`
	// Survivors lists the names of the members that answer, starting with Node.
	Survivors []string     `json:"survivors"`
	Lost      []LostMember `json:"lost"`
	Addresses []netip.Addr `json:"addresses"`
	// Drained lists the survivors that are drained and so cannot own addresses.
	Drained []string `json:"drained,omitempty"`
	// Started is when the daemon started. It does not know which members were heard before then.
	Started time.Time `json:"started"`
}

// LostMember is a member that does not answer.
type LostMember struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	// Heard is when the member was last heard, or zero if that was before the daemon started.
	Heard time.Time `json:"heard,omitzero"`
	// Older is true if the member may run a version of raftvip that cannot learn of a recovery.
	Older bool `json:"older,omitempty"`
}

// RecoverRequest recovers the cluster with the named members.
type RecoverRequest struct {
	Survivors []string `json:"survivors"`
}

// Recovered says what a recovery did.
type Recovered struct {
	Survivors []string `json:"survivors"`
	// Before is the directory that holds the node's previous state.
	Before string `json:"before"`
}

// BackupRequest asks for the cluster's state as a file.
type BackupRequest struct {
	// Secret includes the cluster secret in the file.
	Secret bool `json:"secret,omitempty"`
}

// Backup is a backup file with a summary of its contents.
type Backup struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`  // the node that made it
	Nodes   int    `json:"nodes"` // number of members in it
	Data    string `json:"data"`  // base64
	// Warning says why the backup may lack the newest changes, or is "".
	Warning string `json:"warning,omitempty"`
}

// TransferResult says what a planned move did.
type TransferResult struct {
	// Unconfirmed is true if a cloud provider may still deliver to the previous owner.
	Unconfirmed bool   `json:"unconfirmed,omitempty"`
	From        string `json:"from"`
	To          string `json:"to"`
	// Took is the time from the request to the hand-over.
	Took float64 `json:"took_seconds"`
	// Warnings say what the move has cost.
	Warnings []string `json:"warnings,omitempty"`
}

// DrainRequest sets or clears a node's drain flag.
type DrainRequest struct {
	Node    string `json:"node"`
	Drained bool   `json:"drained"`
	// Group limits the request to one ownership group.
	Group string `json:"group,omitempty"`
	// Force drains the node even if no eligible node remains.
	Force bool `json:"force,omitempty"`
	// DrainConnections replaces drain_connections for the moves that this request causes.
	DrainConnections *time.Duration `json:"drain_connections,omitempty"`
}

// NodeRequest names a node.
type NodeRequest struct {
	Node string `json:"node"`
	// Force removes the node even if no eligible node remains. In a pair it also declares a silent
	// peer gone for good.
	Force bool `json:"force,omitempty"`
}

// PeersRequest gives the current addresses of other members.
type PeersRequest struct {
	Addresses []string `json:"addresses"` // HOST:PORT
}

// LeaveRequest makes the node leave the cluster.
type LeaveRequest struct {
	// Force leaves even if no eligible node remains.
	Force bool `json:"force,omitempty"`
}

// VIPRequest adds or deletes an address.
type VIPRequest struct {
	Prefix   netip.Prefix `json:"prefix"`
	Instance string       `json:"instance,omitempty"`
	Dev      string       `json:"dev,omitempty"`
	// Exact deletes the address only if it is configured with this prefix length, and on Dev if
	// that is set.
	Exact bool `json:"exact,omitempty"`
	// Force adds the address even if another machine answers for it, or deletes it even if it is
	// the last one.
	Force bool `json:"force,omitempty"`
}

// TokenRequest creates a join token.
type TokenRequest struct {
	TTL  time.Duration `json:"ttl"`
	Uses int           `json:"uses"`
}

// Token is a join token. Its text appears only in the response that created it.
type Token struct {
	ID      string    `json:"id"`
	Text    string    `json:"text,omitempty"`
	Expires time.Time `json:"expires"`
	Uses    int       `json:"uses"`
	// Join is the command to run on the new node.
	Join string `json:"join,omitempty"`
	// Replaces names the silent peer of a pair, if the token admits only its replacement.
	Replaces string `json:"replaces,omitempty"`
	// Files are the asked node's configuration files and programs with checks, hooks or routes, which the new node needs too.
	Files []string `json:"files,omitempty"`
}

// TokenRevoke names a token.
type TokenRevoke struct {
	ID string `json:"id"`
}

// ReloadRequest makes the daemon read its configuration file again.
type ReloadRequest struct {
	// Force applies the file even if another machine answers for a new address, no address or
	// eligible node remains, or newer changes are undone. It also removes addresses that the
	// owner's file still has.
	Force bool `json:"force,omitempty"`
	// DryRun reports what the reload would do, and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// Stage is used by "raftvip migrate". It applies the configuration in force at another step of
	// the migration, without reading the file.
	Stage config.Stage `json:"stage,omitempty"`
}

// ConfigureRequest proposes the cluster-wide part of a node's file.
type ConfigureRequest struct {
	Configuration state.Configuration `json:"configuration"`
	Force         bool                `json:"force,omitempty"`
	// Seen, if not empty, is the hash of the cluster's configuration that the file was compared
	// with. The request is refused if the configuration has changed since.
	Seen string `json:"seen,omitempty"`
	// Released lists instances that the file runs with "vrrp only". The cluster gives them up.
	Released []state.Instance `json:"released,omitempty"`
}

// Configured lists the changes that were made.
type Configured struct {
	Changes []string `json:"changes,omitempty"`
}

// ReloadResult says what a reload did.
type ReloadResult struct {
	File string `json:"file"`
	// Here lists how the file differs from its previous version. Changes lists what changed in the
	// cluster.
	Here     []string `json:"here,omitempty"`
	Changes  []string `json:"changes,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Pending lists the removals that wait for the owner's file. If there is one, only the node's
	// own settings were applied.
	Pending []string `json:"pending,omitempty"`
	// Hint says how to end that wait.
	Hint string `json:"hint,omitempty"`
}

// Done is the response to a request that has no other result.
type Done struct {
	Message  string   `json:"message,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// DrillResult is what a drill measured.
type DrillResult struct {
	Address  netip.Addr `json:"address"`
	Observer string     `json:"observer"` // node name
	Moves    []DrillLeg `json:"moves"`
}

// DrillLeg is one move of a drill.
type DrillLeg struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Observer is the node that watched this move: a third node, or else From.
	Observer string `json:"observer,omitempty"`
	// Gap is the longest time without a reply that the observer saw.
	Gap float64 `json:"gap_seconds"`
	// Unprobed is true if the probes got no replies, as behind port security. Gap is then that of the history,
	// which lacks the time that the network needs to follow.
	Unprobed bool `json:"unprobed,omitempty"`
	// Holders is the number of machines that replied during the move; 2 means the old owner and
	// then the new one.
	Holders int `json:"holders"`
}

// DoctorTime is the answer of a member that is asked for its wall clock.
type DoctorTime struct {
	Clock time.Time `json:"clock"`
}

// DoctorPayload is test data that the receiver sends back.
type DoctorPayload struct {
	Padding string `json:"padding"`
}

// DoctorDial makes a member connect to other members, given by their IDs.
type DoctorDial struct {
	To []string `json:"to"`
}

// DoctorProbe makes a member take part in a network probe, in which it both sends and listens.
type DoctorProbe struct {
	// Session is 16 hexadecimal digits.
	Session string `json:"session"`
	// Nodes lists the IDs of the participants. A node's index is its number in the probe.
	Nodes []string `json:"nodes"`
}

// ObserveRequest makes a node probe an address every millisecond and record which machines reply.
type ObserveRequest struct {
	Address netip.Addr    `json:"address"`
	For     time.Duration `json:"for"`
	// Routed probes with echo requests, which can cross routers, instead of ARP.
	Routed bool `json:"routed,omitempty"`
}

// Observation is what a node saw on the network.
type Observation struct {
	// Gaps are the periods without a reply, longest first, at most ten.
	Gaps []float64 `json:"gaps_seconds"`
	// Silent is the time from the last reply to the end of the observation.
	Silent float64 `json:"silent_seconds,omitempty"`
	// Holders are the hardware addresses that answered, in order of appearance.
	Holders []string `json:"holders"`
	Asked   int      `json:"asked"`
	Answers int      `json:"answers"`
}

// PathRotate replaces the cluster secret.
const PathRotate = PathLeader + "secret-rotate"

// A RotateRequest asks for a new cluster secret.
type RotateRequest struct {
	// Force confirms that the nodes lost in a recovery will never run again with their data directories.
	Force bool `json:"force,omitempty"`
}

// Rotated says that every member uses a new secret and refuses the old one.
type Rotated struct {
	// Fingerprint identifies the new secret without revealing it.
	Fingerprint string `json:"fingerprint"`
	// SecretFile is the secret_file of the node that received the request, or "". That file is now
	// out of date.
	SecretFile string `json:"secret_file,omitempty"`
}

// UnconfirmedMove tells an operator not to stop the previous owner yet.
const UnconfirmedMove = "not verified: the cloud provider has not confirmed the move, so clients may still reach the previous owner; see raftvip status"
