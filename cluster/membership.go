package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// membershipInterval is how often the leader compares the member list with Raft's
	// configuration, if nothing changes.
	membershipInterval = time.Second
	// maxClockOffset is how far the wall clock of a joining node may be off. Ownership does not
	// depend on wall clocks, but tokens, certificates and the history do.
	maxClockOffset = 5 * time.Minute
	// maxReason limits the reason of a transfer in bytes.
	maxReason = 1024
	// reportFresh is the age up to which a report shows that a node is alive.
	reportFresh = reports.Fresh
	// LostAfter is how long a member must be unresponsive before another node may replace it.
	LostAfter = reportFresh
)

func (n *Node) reconcileSoon() {
	select {
	case n.members <- struct{}{}:
	default: // a wake-up is pending already
	}
}

// keepMembership makes Raft's configuration follow the member list while this node leads. It adds,
// moves, promotes and removes nodes, one change at a time.
func (n *Node) keepMembership(ctx context.Context) {
	ticks := wait.NewTicker(membershipInterval)
	defer ticks.Stop()
	var settle settling
	for {
		changed := n.Changed()
		if n.group.Status().Leading {
			if err := n.reconcile(ctx, &settle); err != nil && ctx.Err() == nil && n.waits.News(err.Error(), time.Now()) {
				n.log.Warn("cannot update the membership", "error", err)
			}
		}
		if err := n.reconcileGroups(ctx); err != nil && ctx.Err() == nil && n.waits.News(err.Error(), time.Now()) {
			n.log.Warn("cannot update an ownership group", "error", err)
		}
		select {
		case <-ticks.C:
		case <-n.members:
		case <-changed:
			// Changes come in bursts; handle each burst once.
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// settling tracks a change of the heartbeat timeout. The change can end when every voter has
// applied the state of version.
type settling struct {
	heartbeat state.HeartbeatSetting
	members   []string // by ID
	version   uint64
	// since is when every voter was first seen to have that version, or 0.
	since time.Duration
}

// begin restarts the tracking if the setting or the members have changed. A removed member is not
// waited for, so all others must know of its removal.
func (t *settling) begin(s *state.State) {
	if members := slices.Sorted(maps.Keys(s.Nodes)); t.heartbeat != s.Heartbeat || !slices.Equal(t.members, members) {
		*t = settling{heartbeat: s.Heartbeat, members: members, version: s.Version}
	}
}

func (n *Node) reconcile(ctx context.Context, settle *settling) error {
	s := n.State()
	n.ledFor() // starts the count for this term
	if !s.Founded() {
		err := n.found(ctx)
		if err != nil && ctx.Err() == nil {
			n.setPhase("%s", err)
		}
		return err
	}
	reports := make(map[string]SeenReport)
	n.reports.KeepOnly(s.Nodes)
	for _, r := range n.reports.Relayed() {
		reports[r.NodeID] = r
	}
	// A problem with one node must not block the updates of the others.
	var failures []error
	for id, node := range s.Nodes {
		if r, ok := reports[id]; ok && r.Direct && r.Age < reportFresh && r.Address != "" && r.Address != node.Address {
			there, _ := n.port.Book.NodeAt(r.Address)
			if other, taken := occupant(s, reports, id, r.Address, there); taken {
				failures = append(failures, fmt.Errorf("%s reports the address %s, which %s already has", node.Name, r.Address, other))
				continue
			}
			n.log.Info("node has a new address", "member", node.Name, "from", node.Address, "to", r.Address)
			node.Address = r.Address
			if err := n.Apply(ctx, state.Command{PutNode: &node}); err != nil {
				failures = append(failures, fmt.Errorf("update address of %s: %w", node.Name, err))
			}
		}
	}
	for id, node := range n.State().Nodes {
		if claim := n.holders.Generation(id); claim > node.Generation {
			n.log.Warn("node was moved to another machine", "member", node.Name)
			node.Generation = claim
			if err := n.Apply(ctx, state.Command{PutNode: &node}); err != nil {
				failures = append(failures, fmt.Errorf("record the move of %s: %w", node.Name, err))
			}
		}
	}
	return errors.Join(append(failures,
		n.reconcileRaft(n.State(), reports),
		n.reconcilePair(ctx, n.State(), reports),
		n.raise(ctx),
		n.rotation().Retire(ctx, n.State()),
		n.settle(ctx, n.State(), reports, settle))...)
}

// found commits the first state of a cluster that has just elected its first leader.
func (n *Node) found(ctx context.Context) error {
	id := n.opts.Identity
	if id.Origin == store.OriginJoin {
		return errors.New("this node joined a cluster whose log is empty")
	}
	seed, err := n.opts.DataDir.InitialState()
	if err != nil {
		return err
	}
	var instances []state.Instance
	if n.opts.Content != nil {
		instances = n.opts.Content()
	}
	for _, in := range seed.Instances {
		if !slices.ContainsFunc(instances, func(o state.Instance) bool { return o.Name == in.Name }) {
			instances = append(instances, in)
		}
	}
	seed.Settings.DrainProxies = true
	err = n.Apply(ctx, state.Command{Found: &state.BootstrapCommand{
		ClusterID: id.ClusterID,
		Node:      state.NodeRecord{ID: id.NodeID, Name: id.Name, Address: n.Advertise(), Witness: id.Witness},
		Heartbeat: n.opts.Heartbeat, Instances: instances, Tokens: seed.Tokens, Level: state.FeatureLevel,
		Tiebreak: n.opts.Tiebreak, Services: seed.Services, Settings: seed.Settings,
	}})
	if err != nil {
		return fmt.Errorf("bootstrap cluster: %w", err)
	}
	n.log.Info("cluster bootstrapped", "cluster", id.ClusterID)
	return n.opts.DataDir.DropInitialState()
}

// reconcileRaft makes the first needed change to the default group's configuration that Raft
// accepts. The next change follows in the next round. Rejected changes are returned as errors.
func (n *Node) reconcileRaft(s *state.State, reports map[string]SeenReport) error {
	return n.changeServers(n.group, s, reports)
}

// A raftChange is one change of Raft's configuration.
type raftChange struct {
	what   string // the log message
	name   string
	server raft.Server
	remove bool
}

// raftChanges returns the changes that Raft's configuration needs, most urgent first. hasLog
// reports whether a node has caught up with that group's log.
func raftChanges(s *state.State, self string, c raft.Configuration, reports map[string]SeenReport, hasLog func(nodeID string) bool) []raftChange {
	var out, room []raftChange
	servers := make(map[string]raft.Server)
	at := make(map[raft.ServerAddress]raft.Server)
	for _, server := range c.Servers {
		servers[string(server.ID)] = server
		at[server.Address] = server
		// Removals come first. Raft allows one server per address, and a host that lost its data
		// directory rejoins at the address of its old identity.
		if _, ok := s.Nodes[string(server.ID)]; !ok && string(server.ID) != self {
			out = append(out, raftChange{what: "removing node", name: string(server.ID), server: server, remove: true})
		}
	}
	for _, node := range s.SortedNodes() {
		want := raft.Server{ID: raft.ServerID(node.ID), Address: raft.ServerAddress(raftAddress(s, self, node, reports)), Suffrage: raft.Nonvoter}
		server, member := servers[node.ID]
		report, reported := reports[node.ID]
		fresh := reported && report.Age < reportFresh
		switch {
		case !member && fresh:
			out = append(out, raftChange{what: "adding node", name: node.Name, server: want})
		case !member:
			// The node was admitted but is not running yet.
		case server.Address != want.Address:
			if other, taken := at[want.Address]; taken {
				// Raft allows one server per address, even while nodes swap addresses.
				other.Address = raft.ServerAddress(port.PlaceholderAddress(string(other.ID)))
				room = append(room, raftChange{what: "node address is in use by another member", name: s.Nodes[string(other.ID)].Name, server: other})
				continue
			}
			want.Suffrage = server.Suffrage
			out = append(out, raftChange{what: "updating the Raft address of a node", name: node.Name, server: want})
		case server.Suffrage != raft.Voter && fresh && report.Applied >= s.Version && hasLog(node.ID):
			// The node has the whole state, and so the promise length. From now on the leader's
			// lease relies on its promise.
			want.Suffrage = raft.Voter
			out = append(out, raftChange{what: "node has caught up and votes from now on", name: node.Name, server: want})
		}
	}
	return append(out, room...)
}

// raftAddress returns a node's address for Raft's configuration. If a node has taken the address of
// a dead one, the state lists both there, and the node that reports gets it.
func raftAddress(s *state.State, self string, node state.NodeRecord, reports map[string]SeenReport) string {
	fresh := func(id string) bool { r, ok := reports[id]; return id == self || ok && r.Age < reportFresh }
	for id, other := range s.Nodes {
		if id != node.ID && other.Address == node.Address && !fresh(node.ID) && (fresh(id) || id < node.ID) {
			return port.PlaceholderAddress(node.ID)
		}
	}
	return node.Address
}

// firstChange makes the first change that succeeds.
func firstChange(changes []raftChange, make func(raftChange) error) error {
	var failures []error
	for _, c := range changes {
		err := make(c)
		if err == nil {
			break
		}
		failures = append(failures, fmt.Errorf("%s %s (%s): %w", c.what, c.name, c.server.Address, err))
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
			break
		}
	}
	return errors.Join(failures...)
}

func (n *Node) changeRaft(g *group.Group, c raftChange) error {
	const wait = 2 * time.Second
	var err error
	if c.remove {
		err = g.RemoveServer(string(c.server.ID), wait)
	} else {
		err = g.SetServer(c.server, wait)
	}
	if err == nil {
		n.log.Info(c.what, "group", g.Name(), "member", c.name, "address", c.server.Address)
		n.reconcileSoon()
	}
	return err
}

// settle sets the heartbeat timeout to the configured value, or to the longest that any node
// needs. It ends a change when every voter has it.
func (n *Node) settle(ctx context.Context, s *state.State, reports map[string]SeenReport, settle *settling) error {
	if s.Heartbeat.Current == s.Heartbeat.Previous {
		want := s.Heartbeat.Configured
		for id := range s.Nodes {
			// A node that has not reported yet may still need the current value.
			if r, ok := reports[id]; ok {
				want = max(want, min(r.MinHeartbeat, state.MaxHeartbeat))
			} else {
				want = max(want, s.Heartbeat.Current)
			}
		}
		if want == s.Heartbeat.Current {
			return nil
		}
		n.log.Info("changing heartbeat_timeout", "from", s.Heartbeat.Current, "to", want, "configured", s.Heartbeat.Configured)
		return n.Apply(ctx, state.Command{Heartbeat: &want})
	}
	settle.begin(s)
	// Wait for Raft's voters as well as the listed nodes. A node that was removed from the list
	// still votes, with its old promise length, until Raft has removed it too.
	ids := nodeVoters(n.group.Configuration())
	for id := range s.Nodes {
		ids = append(ids, id)
	}
	for _, id := range ids {
		if r, ok := reports[id]; !ok || r.Applied < settle.version {
			return nil
		}
	}
	n.setTiming(s.Version, s.Heartbeat)
	if settle.since == 0 {
		settle.since = boottime.Now()
	}
	if !n.group.Shortened() {
		return nil // retried in a later round
	}
	// A removed node may have led another group, with a lease that a voter renewed just before.
	// That lease has ended one promise later.
	if len(s.Groups) > 0 && boottime.Now()-settle.since < s.Heartbeat.Promise() {
		return nil
	}
	return n.Apply(ctx, state.Command{Settle: &struct{}{}})
}

// leadership records when this node was first seen to lead the default group in term.
type leadership struct {
	mu    sync.Mutex
	term  uint64
	since time.Duration
}

// ledFor returns a lower bound on how long this node has led in its current term, or 0 if it does not lead.
func (n *Node) ledFor() time.Duration {
	status := n.group.Status()
	if !status.Leading {
		return 0
	}
	n.led.mu.Lock()
	defer n.led.mu.Unlock()
	if n.led.term != status.Term {
		n.led.term, n.led.since = status.Term, boottime.Now()
	}
	return max(boottime.Now()-n.led.since, time.Nanosecond)
}
