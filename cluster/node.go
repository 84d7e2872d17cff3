package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/internal/pauses"
	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/internal/trust"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// Options configures a Node.
type Options struct {
	DataDir  *store.DataDir
	Identity store.Identity
	// External holds this node's certificates from the operator's PKI, or is nil.
	External *pki.External
	// Listen and Advertise are HOST:PORT. Node.Readdress changes the advertised address later.
	Listen    string
	Advertise string
	// Listener, if not nil, is used instead of listening on Listen. It belongs to a port that is
	// shared with nodes of other clusters.
	Listener net.Listener
	// MaxLogs limits the logs of all groups together, in bytes. 0 means no limit.
	MaxLogs int64
	// Peers are the HOST:PORT addresses of the initial nodes, for an identity with OriginPeers.
	Peers []string
	// Heartbeat is the heartbeat timeout of a new cluster, which is its failure detection time.
	Heartbeat time.Duration
	// MinHeartbeat is the shortest heartbeat timeout at which this node's guard can keep a lease. 0
	// means no limit.
	MinHeartbeat time.Duration
	// WantedHeartbeat, which may be nil, returns a further lower limit that can change while the node runs.
	WantedHeartbeat func() time.Duration
	// AutoHeartbeat, if not nil, lets repeated pauses of members raise a configured timeout of
	// AutoHeartbeatMin. It returns how far. The lowest limit of all members applies.
	AutoHeartbeat func() (limit time.Duration)
	// PauseClock, if not nil, replaces the clock by which pauses are measured, so that a simulation can stop it.
	PauseClock func() time.Duration
	// Machine returns the facts that identify this machine. Nil means machine.Read.
	Machine func() machine.Facts
	// Content returns the instances of a new cluster, if this node bootstraps one. Nil means none.
	Content func() []state.Instance
	// Order returns the eligible nodes of a group, best first, without the lost leader (a node ID,
	// or ""). The best node campaigns first. If Order is nil, random delays decide.
	Order func(group, lost string) []string
	// Lateness is the time by which the sinks shorten a lease.
	Lateness time.Duration
	// Sink returns the receiver of a group's leases. It is called once each time that a group is
	// opened, before the group can have a lease. It is nil on a node that never owns.
	Sink func(group string) group.LeaseSink
	// Released reports whether the group has none of these addresses in this node's kernel, and
	// will not add one because of a list older than version. It is nil on a node that never has
	// addresses.
	Released func(group string, version uint64, addresses []netip.Addr) bool
	// Owns reports whether this node serves a group that it leads. Only then do datagrams keep its
	// lease for long while TCP is broken. Nil means never.
	Owns func(group string) bool
	// Rush and Deadlines are the group.Options of these names for all groups.
	Rush      *wait.Rush
	Deadlines *wait.Deadlines
	// DSCP, 0 to 63, marks the packets to other members.
	DSCP int
	// Dial connects to a member like net.Dialer.DialContext, from a source address that stays on
	// this node. If it is nil, the kernel chooses the source.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OpenRolledBack opens a data directory that was found rolled back, instead of failing with
	// store.ErrRolledBack. The node neither votes nor owns, but can take part in a recovery.
	OpenRolledBack bool
	// Restart asks for the node to be closed and reopened from its data directory. It does not
	// wait. If it is nil, the node stays as it is, and Recover fails.
	Restart func()
	// Predecessor, if not nil, is the process that this one continues.
	Predecessor *Predecessor
	// JoinWarnings, if not nil, is called on the leader after it has admitted a node with a token. The node waits meanwhile.
	JoinWarnings func(context.Context) []JoinWarning
	// Handler, if not nil, serves the node API requests that this package does not serve itself.
	Handler http.Handler
	// Log receives the node's messages, and RaftLog those of Raft itself. Nil discards them.
	Log, RaftLog *slog.Logger
	// RoundTrip, if not nil, is called with a node's response time for each beat. It must not
	// block.
	RoundTrip func(node string, took time.Duration)
	// Pair, if not nil, lets two voters have a third vote. Only the daemon can set it. Tiebreak is
	// the setting of a new cluster.
	Pair     *pair.Keeper
	Tiebreak state.Tiebreak
	// DelaysRaise, if not nil, reports whether a change must be committed before the leader raises an
	// older cluster to state.BaseLevel.
	DelaysRaise func() bool
}

// A Node is this machine's member of a cluster.
type Node struct {
	opts    Options
	log     *slog.Logger
	changed *group.Broadcast
	start   startup
	before  predecessor

	// Connections to other nodes.
	port     *port.Port
	client   *port.Client
	seeker   *port.Client // calls whichever node is at an address
	spare    spareClient
	releases *releases
	beats    *beat.Sender
	guesses  *port.Limiter // rate-limits failed joins
	// address is the advertised address. seeds are addresses of members that an operator gave.
	address atomic.Pointer[string]
	seeds   atomic.Pointer[[]string]

	// The default group and its files.
	group   *group.Group
	store   *raftboltdb.BoltStore
	votes   *store.VoteStore
	usedLog func() int64 // the size of the log in bytes
	disk    *store.DiskWatch
	probe   *store.DiskProbe

	// Each of these parts synchronizes its own state.
	groups    groupSet
	trust     *trust.Trust
	epochs    epochs
	holders   *identity.Incarnations // which processes hold the members' identities
	diverged  *state.Divergence
	findings  findingWatch
	strangers strangers
	reports   *reports.Exchange
	pauses    *pauses.Watch
	persisted persisted
	known     knownState
	led       leadership
	status    joinStatus

	running atomic.Bool
	// waits limits the logging of repeated errors. The error for a peer that is down alternates
	// between a timeout and no route.
	waits port.Refusals
	// members wakes the membership loop.
	members chan struct{}
}

// startup is what a node found when it was opened. It does not change afterwards.
type startup struct {
	// promise is the length of this process's start-up promise, and promiseEnd its end.
	promise, promiseEnd time.Duration
	// version and addresses are the state version, or 0, and the members' addresses that the
	// previous process recorded on disk.
	version   uint64
	addresses []string
	// hasLog is set if the default group's log was not empty.
	hasLog bool
	// rolledBack is set if an earlier process has found the data directory rolled back.
	rolledBack bool
	// groups are the positions of the ownership groups on disk.
	groups identity.Positions
}

// joinStatus says why a node is not a member.
type joinStatus struct {
	// phase describes what a node that is not yet a member is waiting for.
	phase atomic.Pointer[phase]
	// removed is set when a member has replied that this node was removed.
	removed atomic.Bool
}

// A phase has the results of Node.Phase and Node.Removal.
type phase struct{ text, removal string }

// OpenNode opens the listening port and the logs. The node does nothing until Run is called.
func OpenNode(o Options) (*Node, error) {
	if o.DataDir == nil {
		return nil, errors.New("open a node: Options.DataDir is nil")
	}
	discard := slog.New(slog.DiscardHandler)
	o.Log, o.RaftLog = cmp.Or(o.Log, discard), cmp.Or(o.RaftLog, discard)
	keyring, err := o.DataDir.Keyring()
	if err != nil {
		return nil, err
	}
	if id := keyring.Primary.ClusterID(); id != o.Identity.ClusterID {
		return nil, fmt.Errorf("%s/secret is %w: the secret belongs to cluster %s, the data directory to cluster %s", o.DataDir.Path(), store.ErrDamaged, id, o.Identity.ClusterID)
	}
	cache, err := o.DataDir.Cache()
	if err != nil {
		return nil, err
	}
	seeds, err := o.DataDir.PeerAddresses()
	if errors.Is(err, store.ErrDamaged) { // the cache has the members' addresses too
		o.Log.Warn("ignoring a damaged file of the data directory", "error", err)
	} else if err != nil {
		return nil, err
	}
	if o.Machine == nil {
		o.Machine = machine.NewPoller().Read
	}
	claim, err := o.DataDir.CheckMachine(o.Identity.Name, o.Machine())
	rolledBack := o.OpenRolledBack && errors.Is(err, store.ErrRolledBack)
	if err != nil && !rolledBack {
		return nil, err
	}
	heartbeat := cache.Heartbeat
	if heartbeat.Current == 0 {
		heartbeat = state.HeartbeatSetting{Configured: o.Heartbeat, Current: o.Heartbeat, Previous: o.Heartbeat}
	}
	ln := o.Listener
	if ln == nil {
		if ln, err = listenAsMember(o.Listen, len(cache.Addresses), o.Log); err != nil {
			return nil, err
		}
	}
	n := &Node{
		groups:   groupSet{byID: make(map[string]*ownership)},
		findings: findingWatch{changed: make(chan struct{}, 1), urgent: make(chan struct{}, 1)},
		guesses:  port.NewLimiter(port.GuessRate, port.GuessBurst, port.AllGuessRate, port.AllGuessBurst, true),
		opts:     o, log: o.Log, changed: group.NewBroadcast(), members: make(chan struct{}, 1),
	}
	n.start.rolledBack, n.findings.marked = rolledBack, rolledBack
	n.before = predecessorOf(o.Predecessor)
	n.epochs.asked.Store(o.Predecessor != nil) // it had a lease a moment ago, so it has missed no recovery
	n.start.promise = heartbeat.Promise()
	n.start.promiseEnd = boottime.Now() + n.start.promise
	n.address.Store(&o.Advertise)
	n.seeds.Store(&seeds)
	n.trust, err = trust.New(trust.Options{Self: o.Identity.NodeID, Keyring: keyring, External: o.External, Save: n.saveKeyring, Changed: n.ReportNow, Log: o.Log})
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	creds := n.trust.Credentials()
	if err := n.openEpochs(creds); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	n.port = port.New(ln, creds, o.Log, n.authorize, n.expect, n.IsMemberAt)
	n.port.DSCP = o.DSCP
	if o.Dial != nil {
		n.port.DialTCP = o.Dial
	}
	n.client, n.spare.client = n.port.Client(), n.port.Client()
	n.seeker = port.NewClient(func(ctx context.Context, proto, address string) (net.Conn, error) {
		return n.port.DialNode(ctx, proto, address, "")
	})
	n.port.Names.Remember(cache.Names)
	for id, known := range cache.Members {
		for _, address := range known {
			n.port.Book.Heard(id, address)
		}
	}
	n.releases = &releases{groups: func() int { return len(n.State().Groups) }, send: n.sendReleases}
	alarm, err := wait.NewAlarm()
	if err != nil {
		ln.Close()
		return nil, err
	}
	n.beats = beat.NewSender(beat.Options{Dial: n.dialBeat, Now: boottime.Now, Log: o.Log, Sleep: group.HeartbeatSleep, Alarm: alarm, RoundTrip: n.beatAnswered})
	n.openReports()
	n.persisted.marked = o.Identity.HasLog
	n.persisted.cache.Store(&cache)
	n.start.addresses, n.start.version = cache.Addresses, cache.Version
	n.disk = store.WatchDisk(o.DataDir.Path(), o.Log, n.changed.Notify, n.testDisk)
	n.probe = store.ProbeDisk(o.DataDir.GroupDir(state.DefaultGroup), o.Log)
	if err := n.openGroup(heartbeat, cache.Version); err != nil {
		ln.Close()
		return nil, err
	}
	if err := n.openGroups(); err != nil {
		return nil, errors.Join(err, n.group.Close(), n.store.Close(), n.votes.Close(), ln.Close())
	}
	n.openIdentity(creds, claim)
	n.epochs.open.Store(true)
	n.barOutdated()
	return n, nil
}

// A PortInUseError means that another program listens on the node's port.
type PortInUseError struct {
	Address string
	Err     error
}

// Error implements error.
func (e *PortInUseError) Error() string { return "listen on " + e.Address + ": the port is in use" }

// Unwrap returns the system's error.
func (e *PortInUseError) Unwrap() error { return e.Err }

// State returns the replicated state that this node has applied. The caller must not modify it.
func (n *Node) State() *state.State { return n.group.State() }

// Changed returns a channel that is closed when the state, the group status or a report changes.
// Call it before reading them.
func (n *Node) Changed() <-chan struct{} { return n.changed.Wait() }

// Self returns this node's identity.
func (n *Node) Self() store.Identity { return n.opts.Identity }

// Phase describes what a node that is not yet a member is waiting for, or returns "".
func (n *Node) Phase() string {
	if p := n.status.phase.Load(); p != nil {
		return p.text
	}
	return ""
}

// Removal returns a member's message that this node was removed, if that is the present Phase. It lacks the hint that
// Phase has.
func (n *Node) Removal() string {
	if p := n.status.phase.Load(); p != nil {
		return p.removal
	}
	return ""
}

// Removed reports whether this node knows that it was removed from the cluster.
func (n *Node) Removed() bool {
	_, gone := n.State().Removed[n.opts.Identity.NodeID]
	return gone || n.status.removed.Load()
}

func (n *Node) setPhase(format string, args ...any) {
	n.enterPhase(phase{text: fmt.Sprintf(format, args...)})
}

func (n *Node) enterPhase(p phase) {
	old := n.status.phase.Swap(&p)
	if old != nil && *old == p || old == nil && p.text == "" {
		return
	}
	if p.text != "" && n.waits.News(p.text, time.Now()) {
		n.log.Info("waiting", "reason", p.text)
	}
	n.changed.Notify()
}

// Apply commits a command to the replicated state. It works only on the leader.
func (n *Node) Apply(ctx context.Context, c state.Command) error {
	if c.Tiebreak != nil || c.Track != nil || c.Set != nil {
		if err := n.prepareSetting(ctx); err != nil {
			return err
		}
	}
	return n.commit(ctx, c)
}

func (n *Node) commit(ctx context.Context, c state.Command) error {
	c.At = time.Now()
	if c.Configure != nil || c.AddVIP != nil || c.Raise != nil {
		c.Voters = n.group.Voters() // the first voters of any group that the command creates
		if err := n.pairFacts(n.group, n.State(), nil).refuseRegrouping(c); err != nil && n.group.Status().Leading {
			return err
		}
	}
	return n.group.Apply(ctx, c)
}

// LeaderAddress returns the address of the default group's leader, or "".
func (n *Node) LeaderAddress() string {
	_, address := n.leader()
	return address
}

// Call posts a request to another member's node API.
func (n *Node) Call(ctx context.Context, address, path string, in, out any) error {
	return n.client.Call(ctx, address, path, in, out)
}

// A Caller calls members over its own connections, which tests whether a new connection can be
// made. It must be closed.
type Caller struct{ client *port.Client }

// NewCaller returns a Caller without connections.
func (n *Node) NewCaller() *Caller { return &Caller{port.NewClient(n.port.Dial)} }

// Call is like Node.Call. The first call to an address opens a connection.
func (c *Caller) Call(ctx context.Context, address, path string, in, out any) error {
	return c.client.Call(ctx, address, path, in, out)
}

// Close closes the connections.
func (c *Caller) Close() { c.client.Close() }

// Suffrage says whether a node votes.
type Suffrage string

// The values of Suffrage.
const (
	SuffrageVoter    Suffrage = "voter"
	SuffrageNonvoter Suffrage = "nonvoter"
	SuffrageNone     Suffrage = "joining"
)

// Suffrages returns the suffrage of every node in the default group, by node ID.
func (n *Node) Suffrages() map[string]Suffrage { return n.SuffragesIn(state.DefaultGroup) }

// SuffragesIn returns the suffrage of every node in a group, by node ID. The result is empty if the
// group does not run on this node.
func (n *Node) SuffragesIn(id string) map[string]Suffrage {
	m := make(map[string]Suffrage)
	g := n.Group(id)
	if g == nil {
		return m
	}
	for _, s := range g.Configuration().Servers {
		if state.IsThirdVoter(string(s.ID)) {
			continue
		}
		m[string(s.ID)] = SuffrageNonvoter
		if s.Suffrage == raft.Voter {
			m[string(s.ID)] = SuffrageVoter
		}
	}
	return m
}

// Promote makes a node a voter now. It works only on the leader. The node must have the whole
// state, because the state holds its promise length.
func (n *Node) Promote(node state.NodeRecord) error {
	if slices.ContainsFunc(n.group.Voters(), state.IsThirdVoter) {
		return state.Refuse(state.CodeNotReady, "start or remove the node that is down; the promotion then follows automatically",
			"%s cannot vote while the pair still has its third vote, which ends only when both nodes respond", node.Name)
	}
	err := n.group.SetServer(raft.Server{ID: raft.ServerID(node.ID), Address: raft.ServerAddress(node.Address), Suffrage: raft.Voter}, 5*time.Second)
	if err != nil {
		return fmt.Errorf("promote %s: %w", node.Name, err)
	}
	return nil
}

// followState acts on the changes of the replicated state that concern the cluster itself: timing,
// and removed nodes.
func (n *Node) followState(ctx context.Context) {
	cut := make(map[string]bool)
	var members []string
	var placed map[string]string
	for {
		changed := n.Changed()
		s := n.State()
		if s.Founded() {
			n.setTiming(s.Version, s.Heartbeat)
			member := func(id string) bool { _, ok := s.Nodes[id]; return ok }
			removed := func(id string) bool { _, ok := s.Removed[id]; return ok }
			n.holders.KeepOnly(member)
			n.diverged.KeepOnly(s.Nodes)
			n.port.Book.KeepOnly(member)
			n.port.ForgetRemoved(removed)
			for _, g := range n.all() {
				g.ForgetRemoved(removed)
			}
			maps.DeleteFunc(cut, func(id string, _ bool) bool { return !removed(id) })
			for id, node := range s.Nodes {
				n.holders.SawGeneration(id, node.Generation)
			}
			if now := slices.Sorted(maps.Keys(s.Nodes)); !slices.Equal(now, members) {
				members = now
				group.Signal(n.findings.changed)
			}
			if at := addressesOf(s); !maps.Equal(at, placed) {
				placed = at
				n.port.Misplaced()
			}
			for id := range s.Removed {
				if !cut[id] {
					cut[id] = true
					n.port.CutOff(id)
				}
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
