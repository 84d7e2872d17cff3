package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// Paths of the node API that this package serves itself.
const (
	pathHello   = "/peer/hello"
	pathJoin    = "/peer/join"
	pathReport  = "/peer/report"
	pathPrepare = "/peer/prepare"
	pathRelease = "/peer/release"
	// pathReleases takes the releases of several groups.
	pathReleases = "/peer/releases"
	pathRebind   = "/peer/rebind"
	pathHolders  = "/peer/holders"
	pathFree     = "/peer/free"
	pathPair     = "/peer/pair"
	pathYield    = "/peer/yield"
	pathStage    = "/peer/stage-secret"
	pathEpoch    = "/peer/epoch" // like pathHello, but also open to removed nodes
)

// A Hello is a node's description of itself, given to any holder of the cluster secret.
type Hello struct {
	NodeID    string `json:"node_id"`
	Name      string `json:"name"`
	ClusterID string `json:"cluster_id"`
	// Founded means bootstrapped: the node has a cluster's log.
	Founded bool `json:"founded"`
	// Peers are the initial nodes listed in its configuration file, sorted.
	Peers []string `json:"peers,omitempty"`
	// LeaderAddress and LeaderID identify the leader, or are "".
	LeaderAddress string `json:"leader_address,omitempty"`
	LeaderID      string `json:"leader_id,omitempty"`
	// Members are the addresses of the members that this node knows, by node ID.
	Members map[string]string `json:"members,omitempty"`
	// Clock is the node's wall clock.
	Clock time.Time `json:"clock"`
	// Epoch is the recovery generation in which the node is a member. Founding is one that it is
	// about to start.
	Epoch    identity.Recovery `json:"epoch,omitzero"`
	Founding identity.Recovery `json:"founding,omitzero"`
	// Out is set if the node is fenced out because the cluster is in a later epoch.
	Out bool `json:"out,omitempty"`
	// Current is set if the node has been up long enough to know of any later epoch.
	Current bool `json:"current,omitempty"`
	// Level is the feature level that the node supports.
	Level int `json:"level,omitempty"`
}

// A greeting is the request for a Hello.
type greeting struct {
	// Address is the sender's advertised address.
	Address string `json:"address,omitempty"`
}

// A JoinRequest asks the cluster to admit a node.
type JoinRequest struct {
	NodeID  string `json:"node_id"`
	Name    string `json:"name"`
	Address string `json:"address"`
	Witness bool   `json:"witness,omitempty"`
	// TokenID and Proof come from a join token. They are empty if the node has presented a
	// certificate of the cluster.
	TokenID string `json:"token_id,omitempty"`
	Proof   string `json:"proof,omitempty"`
	// Replace removes an unresponsive member with the same name.
	Replace bool `json:"replace,omitempty"`
	// Drained admits the node in that state.
	Drained bool `json:"drained,omitempty"`
	// Clock is the joining node's wall clock.
	Clock time.Time `json:"clock"`
	// Level is the feature level that the node supports.
	Level int `json:"level,omitempty"`
	// TestOnly makes Join ask the member to connect to Address, and nothing else. The token is not used up.
	TestOnly bool `json:"-"`
}

// A JoinAnswer holds what an admitted node needs to start.
type JoinAnswer struct {
	ClusterID string                 `json:"cluster_id"`
	Secret    string                 `json:"secret,omitempty"` // sent only in exchange for a token
	Heartbeat state.HeartbeatSetting `json:"heartbeat"`
	Nodes     []state.NodeRecord     `json:"nodes"`
	// Epoch is the recovery generation to which the node is admitted.
	Epoch identity.Recovery `json:"epoch,omitzero"`
	// A request with TestOnly gets only Nodes, Cloud and Instances, so that the node can test itself before it joins.
	Cloud     string           `json:"cloud,omitempty"`
	Instances []state.Instance `json:"instances,omitempty"`
	// Warnings are those of the leader's Options.JoinWarnings.
	Warnings []JoinWarning `json:"warnings,omitempty"`
}

// A JoinWarning tells the operator of an admitted node about a weakness that the cluster now has.
type JoinWarning struct {
	Text string `json:"text"`
	Hint string `json:"hint"`
}

// A Report is a node's status, which it sends to the leader every second and after each change.
// Only the newest report counts.
type Report struct {
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	// Applied is the state version that the node has applied and recorded on disk.
	Applied uint64 `json:"applied"`
	// Clock is the node's wall clock, which is used to detect wrong clocks.
	Clock time.Time `json:"clock"`
	// MinHeartbeat is the shortest heartbeat timeout that the node's guard, its tie-breaker and Auto.Floor allow. 0
	// means no limit.
	MinHeartbeat time.Duration `json:"min_heartbeat,omitempty"`
	// Auto is what the node knows about the pauses of members.
	Auto AutoHeartbeat `json:"auto_heartbeat,omitzero"`
	// Level is the feature level that the node supports.
	Level int `json:"level,omitempty"`
	// Run is the reporting process. At is the node's term and last log index.
	Run identity.Incarnation `json:"run,omitzero"`
	At  identity.Position    `json:"at,omitzero"`
	// StateIndex is the newest applied log entry, and StateHash the hash of the state after it.
	StateIndex uint64 `json:"state_index,omitempty"`
	StateHash  string `json:"state_hash,omitempty"`
	// Secret is the fingerprint of the secret that the node uses and has on disk. It is "" for a
	// cluster's first secret. OldSecret is set if the node still accepts the previous one.
	Secret    string `json:"secret,omitempty"`
	OldSecret bool   `json:"old_secret,omitempty"`
	// Disk says whether the node could write a vote.
	Disk store.DiskHealth `json:"disk,omitzero"`
	// Unheard are the live members that do not reply to the node.
	Unheard []Unheard `json:"unheard,omitempty"`
	// Leaving is the ID of the member that the node, as leader, is removing; see WithdrawAndRemove.
	Leaving string `json:"leaving,omitempty"`
	// Stamp changes whenever the report has news. It is 0 if the node's version has no stamps.
	Stamp uint32 `json:"stamp,omitempty"`
	// Health is the health report for the leader's policy. This package does not interpret it.
	Health json.RawMessage `json:"hint,omitempty"`
}

// A SeenReport is a report and its age.
type SeenReport struct {
	Report
	// Age is the time since the leader received the report.
	Age time.Duration `json:"age"`
	// ClockOffset is how far the node's wall clock is ahead of the leader's.
	ClockOffset time.Duration `json:"clock_offset"`
	// Direct is set if the report came from the node itself, not through an earlier leader.
	Direct bool `json:"-"`
}

// A reportAnswer is the leader's reply to a report: the newest report of every node.
type reportAnswer struct {
	Reports []SeenReport `json:"reports"`
}

// memberCalls implements group.PeerCaller over the node API.
type memberCalls struct {
	client   *port.Client
	releases *releases
}

func (m memberCalls) CallPrepare(ctx context.Context, id, address string, r group.Release) error {
	return m.client.CallNode(ctx, id, address, pathPrepare, r, nil)
}

func (m memberCalls) CallRelease(ctx context.Context, id, address string, r group.Release) error {
	return m.client.CallNode(ctx, id, address, pathRelease, r, nil)
}

func (m memberCalls) CallGiveUp(ctx context.Context, id, address string, r group.Release) error {
	return m.releases.call(ctx, id, address, r)
}

func (m memberCalls) CallRebind(ctx context.Context, id, address string, r group.Release) error {
	return m.client.CallNode(ctx, id, address, pathRebind, r, nil)
}
