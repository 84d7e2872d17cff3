package cluster

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// Paths of the node API that this package serves itself.
const (
	pathHello   = "/peer/hello"
	pathJoin    = "/peer/join"
	pathPrepare = "/peer/prepare"
	pathRelease = "/peer/release"
	// pathReleases takes the releases of several groups.
	pathReleases = "/peer/releases"
	pathRenewal  = "/peer/rebind"
	pathHolders  = "/peer/holders"
	pathFree     = "/peer/free"
	pathPair     = "/peer/pair"
	pathYield    = "/peer/yield"
	pathEpoch    = "/peer/epoch" // like pathHello, but also open to removed nodes
)

// callTimeout limits one call of the node API.
const callTimeout = 2 * time.Second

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

func (m memberCalls) CallRenewal(ctx context.Context, id, address string, r group.Release) error {
	return m.client.CallNode(ctx, id, address, pathRenewal, r, nil)
}
