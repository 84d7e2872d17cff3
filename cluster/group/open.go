package group

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/internal/raftlog"
	"github.com/raftvip/raftvip/cluster/lease"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

// Options configures a group. Open, BootstrapAlone and BootstrapGroup take the same options.
type Options struct {
	Name, Self string
	Log        *slog.Logger
	Now        func() time.Duration
	Heartbeat  state.HeartbeatSetting
	Version    uint64 // version of the state that Heartbeat was read from
	Sink       LeaseSink
	// Lateness is the time by which the sink shortens a lease.
	Lateness  time.Duration
	Inner     networkTransport
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Peers     PeerCaller
	Changed   *Broadcast
	RaftLog   *slog.Logger
	// Order returns the eligible nodes, best first, without the lost leader. If it is nil, random
	// delays decide who campaigns.
	Order func(lost string) []string
	// DiskFault says why this node cannot persist Raft's state, or returns "". It is nil if the
	// disk is not monitored.
	DiskFault func() string
	// TryDisk, if not nil, makes a quick test write, and says why it has failed or returns "".
	TryDisk func() string
	// Replaceable reports whether another node could be elected, and own, without the vote of this
	// leader. If it is nil, the number of voters decides.
	Replaceable func(*Group) bool
	// Reserve writes a vote ahead of a planned election; see store.VoteStore. It is nil if the
	// store cannot do that.
	Reserve func(term uint64, candidate []byte) error
	// TermSaved reports whether the current term is on disk. It is nil if the store cannot fail.
	TermSaved func() bool
	// Retimed, if not nil, is called when the heartbeat timeout changes.
	Retimed func(heartbeat time.Duration)
	// Members returns the state that holds the membership and the promise length. It is nil if that
	// is the group's own state.
	Members func() *state.State
	// FencedOut, if not "", fences this node out of the group from the start, and says why.
	FencedOut string
	// Begun means bootstrapped: this process wrote the first entry of the group's log. A voter
	// cannot have promised anything in a group before it knew of that group.
	Begun bool
	// Carried, if not nil, is the result of Group.Carry in the last process. The caller has found that lease still
	// running after that process had exited, and continues its incarnation.
	Carried *Carried
	// FirstLeader marks the preferred first leader: this node already owns the group's addresses.
	FirstLeader bool
	// StartupHold starts the group in a start-up hold: this node neither campaigns nor owns until EndStartupHold.
	StartupHold bool
	// First is the state before the first log entry. Nil means an empty state.
	First *state.State
	// Beats, if not nil, coalesces the group's heartbeats with those of other groups.
	Beats Beats
	// Siblings, if not nil, returns all groups of this node. It may include this group.
	Siblings func() []*Group
	// Vote, if not nil, lets the group use the third vote of a pair. Only the daemon can set it.
	Vote *pair.Vote
	// Rush, if not nil, is extended by this group's elections. Changed reports a new role or leader
	// only when it is over; the Sink is told at once. Only the daemon can set it.
	Rush *wait.Rush
	// Deadlines, if not nil, runs the timers that heartbeats postpone. Only the daemon can set it.
	Deadlines *wait.Deadlines
	// between, if not nil, wraps the transport that Raft gets. The simulation uses it to delay
	// messages as a busy machine would.
	between func(*leaseTransport) raft.Transport
}

// minTimeout is the shortest heartbeat timeout with which a group opens.
const minTimeout = 5 * time.Millisecond

func (p Options) check() error {
	if timeout := p.Heartbeat.Promise(); timeout < minTimeout {
		return fmt.Errorf("group %s: Options.Heartbeat is %v; it must be at least %v", p.Name, timeout, minTimeout)
	}
	return nil
}

// raftConfig stops Raft's timers. election.go, heartbeats.go and quorumcheck.go replace them.
func raftConfig(self string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(self)
	c.HeartbeatTimeout = never
	c.ElectionTimeout = never
	c.LeaderLeaseTimeout = never
	// An idle leader sends the commit index to every follower this often. The interval can be long,
	// because sendCommitIndex sends each change at once.
	c.CommitTimeout = 5 * time.Second
	c.SnapshotInterval = 2 * time.Minute
	c.SnapshotThreshold = 1024
	c.TrailingLogs = 1024
	c.MaxAppendEntries = maxAppend / maxCommand * 7 / 8 // must fit into one message
	c.NoLegacyTelemetry = true
	// A removed leader only steps down. Run alone shuts the group down.
	c.ShutdownOnRemove = false
	return c
}

// Open opens the group's Raft. The group may reply to its peers at once, but it gets no lease until
// Run is called.
func Open(p Options) (*Group, error) {
	if err := p.check(); err != nil {
		return nil, err
	}
	term, _ := p.Stable.GetUint64([]byte(keyTerm)) // an error means that no term is stored
	if p.First == nil {
		p.First = state.New()
	}
	if p.Siblings == nil {
		p.Siblings = func() []*Group { return nil }
	}
	f := newFence(p.Self, p.Now, p.Heartbeat.Promise(), lease.Length(p.Heartbeat.Counted()), term, p.Sink)
	f.version = p.Version
	f.fencedOut = p.FencedOut
	f.startupHold = p.StartupHold
	f.pair = pairing{vote: p.Vote, lateness: p.Lateness, contactAt: p.Now()}
	if p.Begun {
		f.promise = lease.NewPromise(p.Now()-p.Heartbeat.Promise(), p.Heartbeat.Promise(), term) // already expired
	}
	if p.Carried != nil {
		f.continueLease(*p.Carried)
	}
	log := cmp.Or(p.Log, slog.New(slog.DiscardHandler)).With("group", p.Name)
	g := &Group{
		name: p.Name, self: p.Self, log: log, now: p.Now, changed: p.Changed,
		logs: p.Logs, peers: p.Peers, siblings: p.Siblings, rush: p.Rush,
		election: electionOptions{order: p.Order, reserve: p.Reserve, bootstrapped: p.Begun, preferred: p.FirstLeader},
		beats:    beatOptions{sender: p.Beats, lateness: p.Lateness},
		disk:     diskOptions{try: p.TryDisk, replaceable: p.Replaceable},
		wake:     newWakeups(),
		fence:    f,
		machine:  newStateMachine(p.First, p.Changed, log),
		retiming: retiming{notify: p.Retimed, current: p.Heartbeat.Promise(), length: lease.Length(p.Heartbeat.Counted()), changed: NewBroadcast()},
		activity: activity{ended: make(chan struct{})},
	}
	f.timers = newContactTimers(p.Deadlines, g.wake, p.Vote)
	g.members, g.machine.logs = g.State, p.Logs
	if p.Members != nil {
		g.members = p.Members
		f.member = func(id string) bool { _, ok := p.Members().Nodes[id]; return ok }
	}
	view := &liveView{g: g, diskFault: p.DiskFault, saved: p.TermSaved}
	g.trans = newLeaseTransport(withHedging(p), f, view, func() time.Duration { promise, _ := f.timing(); return promise })
	config := raftConfig(p.Self)
	config.NotifyCh = g.wake.leadership
	config.Logger = raftlog.New(p.RaftLog)
	var trans raft.Transport = yieldingTransport{g.trans, view}
	if p.between != nil {
		trans = p.between(g.trans)
	}
	snapshots := groupSnapshots{p.Snapshots, f, &g.trans.installing, g.machine}
	g.repairs = &repairingLog{LogStore: &voterLog{&yieldingLog{p.Logs, view}, f}, snapshots: p.Snapshots, view: view}
	r, err := openRaft(config, g.machine, g.repairs, &campaignStore{StableStore: p.Stable, view: view}, snapshots, trans)
	if why := g.machine.stopped(); why != nil {
		if err == nil {
			err = r.Shutdown().Error()
		}
		return nil, errors.Join(fmt.Errorf("open group %s: %w", p.Name, why), err)
	}
	if err != nil {
		return nil, fmt.Errorf("open group %s: %w", p.Name, err)
	}
	g.machine.opening.Store(false)
	g.raft = r
	f.mu.Lock()
	f.readVoters = g.Voters
	f.mu.Unlock()
	if p.Order != nil {
		g.trans.steer = &steering{electorate: groupElectorate{g}}
	}
	p.Vote.Attach(p.Name, pairGroup{g})
	f.watchContact()
	view.opened.Store(true)
	if p.Beats != nil {
		p.Beats.Follow(p.Name, beatSource{g})
	}
	g.trans.start()
	return g, nil
}

// openRaft converts the panics with which Raft and bbolt report damaged pages into errors.
func openRaft(c *raft.Config, m raft.FSM, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, t raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", store.ErrLogLost, p)
		}
	}()
	return raft.NewRaft(c, m, logs, stable, snaps, t)
}
