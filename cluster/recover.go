package cluster

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// When a majority of the voters is permanently lost, no log can grow again. The cluster then
// continues in a new recovery generation (epoch), which one survivor starts:
//
//  1. Each other survivor records that its epoch is over, and sends its state.
//  2. The newest log of each group becomes the first state.
//  3. That state is written beside the old data directory, and replaces it when the node restarts.
//     The epoch starts at that moment.
//  4. The other survivors notice this, and join under the new identities assigned to them.

const (
	// termJump is how far the terms of a new epoch are ahead of the newest known term. Terms are
	// fencing tokens, and the lost nodes may have reached higher ones.
	termJump = 1 << 20
	// longestWait is the start-up promise of a new epoch. A lost node may have had a lease under
	// the longest configurable timeout.
	longestWait = 10 * time.Second
	// yieldWithin limits how long a survivor may take to send its state.
	yieldWithin = 15 * time.Second
)

// founds returns the epoch that this node is about to start.
func (e *epochs) founds() identity.Recovery {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.founding
}

// Backup returns a backup of the cluster's state, as far as this node has it.
func (n *Node) Backup() (*backup.Backup, error) {
	b := &backup.Backup{ClusterID: n.opts.Identity.ClusterID, Node: n.opts.Identity.Name, Made: time.Now().UTC()}
	for _, g := range n.all() {
		l, err := g.LogEnd()
		switch {
		case err != nil:
			return nil, err
		case l.State.Founded():
			b.Logs = append(b.Logs, l)
		case g == n.group:
			return nil, state.Refuse(state.CodeNotReady, `see "raftvip status"`, "this node does not have the cluster's state yet")
		}
	}
	return b, nil
}

// knownState caches the result of Known for the log that ends at index.
type knownState struct {
	mu    sync.Mutex
	state *state.State
	index uint64
}

// LastKnownState returns the replicated state for display. A node that started without a majority has
// applied at most a snapshot, because it cannot learn the commit index. LastKnownState then returns the state
// after its last log entry.
func (n *Node) LastKnownState() *state.State {
	if n.group.Replayed() {
		return n.group.StateToOwn()
	}
	n.known.mu.Lock()
	defer n.known.mu.Unlock()
	if at := n.group.Position().Index; n.known.state == nil || n.known.index != at {
		l, err := n.group.LogEnd()
		if err != nil {
			return n.group.StateToOwn() // the log's fault is reported elsewhere
		}
		n.known.state, n.known.index = l.State, at
	}
	return n.known.state
}

// A yieldRequest asks a survivor to leave the current epoch and send its state.
type yieldRequest struct {
	Epoch identity.Recovery `json:"epoch"`
	store.Invitation
}

// A yielded is a survivor's reply to a yieldRequest.
type yielded struct {
	Backup string `json:"backup"` // base64
}

// handleYield is the survivor's side of a recovery. It records on disk that its epoch is over
// before it replies, so that it cannot help an old majority that returns meanwhile.
func (n *Node) handleYield(ctx context.Context, in yieldRequest) (any, error) {
	peer := port.PeerFromContext(ctx)
	from, member := n.LastKnownState().Nodes[peer]
	if !member {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", peer)
	}
	// A node that was rolled back may ask: the new epoch uses none of its votes, and the newest log.
	if f := n.holders.FencedOut(peer, port.BootFromContext(ctx)); f != nil && f.Kind != identity.FindingRolledBack {
		return nil, state.Refuse(state.CodeIdentity, f.Hint, "node %s does not take part: %s", from.Name, f.Text)
	}
	if err := errors.Join(state.CheckAddress(in.Founder), state.CheckOwnID(n.opts.Identity.Name, in.NodeID)); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "%s", err)
	}
	if id, address := n.group.Leader(); id != "" {
		return nil, state.Refuse(state.CodeAlreadyExists, `see "raftvip status"`, "%s follows a leader at %s, so the cluster needs no recovery", n.opts.Identity.Name, address)
	}
	if !n.epochs.founds().IsZero() {
		return nil, state.Refuse(state.CodeNotReady, "wait until it has finished", "a recovery is in progress on %s", n.opts.Identity.Name)
	}
	s := store.Successor{Epoch: in.Epoch, From: peer, At: time.Now().UTC(), Invited: &in.Invitation}
	if !n.succeeded(s) {
		return nil, state.Refuse(state.CodeNotReady, "try again", "%s knows of a later recovery", n.opts.Identity.Name)
	}
	n.log.Warn("this node is paused until the cluster has been recovered", "by", from.Name, "address", in.Founder)
	if err := n.writeSuccessor(); err != nil {
		return nil, err
	}
	b, err := n.Backup()
	if err != nil {
		return nil, err
	}
	data, err := b.Encode()
	if err != nil {
		return nil, err
	}
	return yielded{base64.StdEncoding.EncodeToString(data)}, nil
}

// Recover starts the next recovery generation on this node, together with the survivors whose IDs
// are given, and restarts this node. It returns where the previous data is kept. The caller must be
// sure that all other nodes are off.
//
// A failure changes nothing, except that some survivors may have paused. They notice that this node
// has aborted, and resume.
func (n *Node) Recover(ctx context.Context, survivors []string, reason string) (before string, err error) {
	if n.opts.Restart == nil {
		return "", errors.New("recover the cluster: Options.Restart is nil")
	}
	e := &n.epochs
	e.mu.Lock()
	if !e.founding.IsZero() {
		e.mu.Unlock()
		return "", state.Refuse(state.CodeNotReady, "wait until it has finished", "a recovery is in progress")
	}
	next := e.newestLocked().Next()
	e.founding = next
	e.mu.Unlock()
	defer func() {
		if err != nil {
			e.mu.Lock()
			e.founding = identity.Recovery{}
			e.mu.Unlock()
		}
	}()

	s, id := n.LastKnownState(), n.opts.Identity
	r := state.Renewal{Epoch: next, At: time.Now().UTC(), Reason: reason, Nodes: []state.NodeRecord{
		{ID: store.NewNodeID(id.Name), Name: id.Name, Address: n.Advertise(), Witness: id.Witness},
	}}
	own, err := n.Backup()
	if err != nil {
		return "", err
	}
	all := []*backup.Backup{own}
	for _, survivor := range survivors {
		node := s.Nodes[survivor]
		invited := store.Invitation{NodeID: store.NewNodeID(node.Name), Founder: n.Advertise(), Heartbeat: s.Heartbeat}
		b, err := n.askToYield(ctx, node, yieldRequest{next, invited})
		if err != nil {
			return "", fmt.Errorf("%s did not agree to the recovery: %w", node.Name, err)
		}
		all = append(all, b)
		r.Nodes = append(r.Nodes, state.NodeRecord{ID: invited.NodeID, Name: node.Name, Address: n.port.Book.Where(node.ID, node.Address), Witness: node.Witness})
	}
	if err := refuseUnknownMembers(s, all); err != nil {
		return "", err
	}
	before, err = BeginEpoch(n.opts.DataDir, id, n.trust.Keyring(), all, r, n.opts.RaftLog)
	if err != nil {
		return "", err
	}
	n.log.Warn("the cluster is recovered: this node restarts as its first member", "epoch", next.Number, "survivors", len(survivors)+1, "before", before)
	n.opts.Restart()
	return before, nil
}

// refuseUnknownMembers keeps a recovery from removing a member that is only in a newer log than the
// one it was planned from. Nobody has confirmed that such a member is off.
func refuseUnknownMembers(planned *state.State, all []*backup.Backup) error {
	newest := all[0]
	for _, b := range all {
		if b.Default().Newer(newest.Default()) {
			newest = b
		}
	}
	for _, node := range newest.Default().State.SortedNodes() {
		if _, known := planned.Nodes[node.ID]; !known {
			return state.Refuse(state.CodeNotReady, fmt.Sprintf("restart raftvip on %s, and run raftvip recover there", newest.Node),
				"the log of %s has the member %s at %s, which the plan did not show; nothing was changed", newest.Node, node.Name, node.Address)
		}
	}
	return nil
}

func (n *Node) askToYield(ctx context.Context, node state.NodeRecord, in yieldRequest) (*backup.Backup, error) {
	ctx, cancel := context.WithTimeout(ctx, yieldWithin)
	defer cancel()
	var got yielded
	if err := n.client.CallNode(ctx, node.ID, node.Address, pathYield, in, &got); err != nil {
		return nil, err
	}
	data, err := base64.StdEncoding.DecodeString(got.Backup)
	if err != nil {
		return nil, err
	}
	return backup.Decode(data)
}

// BeginEpoch prepares the data directory of the node that starts a recovery generation, which is
// the first of r.Nodes. It uses the newest logs among the backups, and takes the node's other
// settings from id. The change takes effect when the directory is next opened. BeginEpoch returns
// where the current content will then be kept.
func BeginEpoch(data *store.DataDir, id store.Identity, keyring pki.Keyring, all []*backup.Backup, r state.Renewal, log *slog.Logger) (before string, err error) {
	was, ok := backup.Newest(state.DefaultGroup, all)
	if !ok {
		return "", errors.New("recover the cluster: no node has the cluster's state")
	}
	s, err := was.State.Renew(r, was.Index+1)
	if err != nil {
		return "", fmt.Errorf("recover the cluster: %w", err)
	}
	if _, ok := keyring.Find(s.Secret.Fingerprint); !ok {
		s.Secret = state.SecretRecord{} // the backup was made under a different secret
	}
	logs := []store.FirstLog{{Term: was.Newest + termJump, State: s}}
	for _, group := range s.GroupIDs()[1:] {
		was, _ := backup.Newest(group, all) // the zero value if no log of the group survives
		logs = append(logs, store.FirstLog{Term: was.Newest + termJump, State: s.RenewGroup(group, was.State, was.Index+1)})
	}
	next := store.Identity{
		ClusterID: keyring.Primary.ClusterID(), NodeID: r.Nodes[0].ID, Name: r.Nodes[0].Name, Witness: r.Nodes[0].Witness,
		Advertise: id.Advertise, Local: id.Local, Chosen: id.Chosen, Listen: id.Listen, Origin: store.OriginRecover, HasLog: true, Epoch: r.Epoch,
	}
	cache := store.Cache{Heartbeat: s.Heartbeat, Version: s.Version}
	cache.Heartbeat.Previous = max(s.Heartbeat.Promise(), longestWait)
	for _, node := range r.Nodes[1:] {
		cache.Addresses = append(cache.Addresses, node.Address)
	}
	return data.Replace(func(d *store.DataDir) error {
		if err := createWith(d, next, keyring, cache); err != nil {
			return err
		}
		return d.BeginLogs(next.NodeID, r.Nodes[0].Address, logs, log)
	})
}

// createWith creates a survivor's data directory. It keeps all secrets, because the majority may
// have been lost during a rotation.
func createWith(d *store.DataDir, id store.Identity, keyring pki.Keyring, cache store.Cache) error {
	if err := d.Create(id, keyring.Primary, cache, nil); err != nil {
		return err
	}
	return d.WriteKeyring(keyring)
}
