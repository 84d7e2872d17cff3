package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// An ownership is a running ownership group other than the default group.
type ownership struct {
	record state.GroupRecord
	group  *group.Group
	// opened is the position that this process found on disk.
	opened identity.Position
	// stop ends the group, and ended is closed when it has ended. Both are nil until it runs.
	stop  context.CancelFunc
	ended chan struct{}
}

// A groupSet holds the ownership groups on this node, without the default group.
type groupSet struct {
	stores   *store.Groups
	firstLed sync.Map               // IDs of new groups that this node should lead first; see noteFirstLed
	fault    atomic.Pointer[string] // why a group does not run; nil or "" if all do

	mu   sync.Mutex
	byID map[string]*ownership
}

// get returns a group, or nil.
func (s *groupSet) get(id string) *ownership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

// all returns a copy of the set.
func (s *groupSet) all() map[string]*ownership {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.byID)
}

func (s *groupSet) add(o *ownership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID[o.record.ID] = o
}

func (s *groupSet) remove(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}

// Group returns the group with the given ID, or nil if it does not run on this node.
func (n *Node) Group(id string) *group.Group {
	if id == state.DefaultGroup {
		return n.group
	}
	if o := n.groups.get(id); o != nil {
		return o.group
	}
	return nil
}

// GroupName returns the name by which operators know a group on this node.
func (n *Node) GroupName(id string) string {
	if o := n.groups.get(id); o != nil {
		return o.record.Name
	}
	return id
}

// Groups returns the IDs of the groups on this node: the default group, then the others in order of
// creation.
func (n *Node) Groups() []string {
	groups := n.groups.all()
	ids := slices.SortedFunc(maps.Keys(groups), func(a, b string) int {
		return compareRecords(groups[a].record, groups[b].record)
	})
	return append([]string{state.DefaultGroup}, ids...)
}

func compareRecords(a, b state.GroupRecord) int {
	if a.Created != b.Created {
		return int(int64(a.Created) - int64(b.Created))
	}
	if a.ID < b.ID {
		return -1
	}
	return 1
}

// all returns every group on this node, the default group first.
func (n *Node) all() []*group.Group {
	out := []*group.Group{n.group}
	groups := n.groups.all()
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		out = append(out, groups[id].group)
	}
	return out
}

// setTiming applies the heartbeat setting from a version of the state to all groups. It reports
// whether all leases that relied on a longer promise have ended.
func (n *Node) setTiming(version uint64, h state.HeartbeatSetting) (shortened bool) {
	shortened = true
	for i, g := range n.all() {
		g.SetTiming(version, h)
		// The leader checks the default group itself; see settle.
		shortened = shortened && (i == 0 || g.Shortened())
	}
	return shortened
}

// openGroups opens the groups that this node belonged to, without running them. They keep their
// promises, and take part before the newest state is known.
func (n *Node) openGroups() (err error) {
	if n.groups.stores, err = n.opts.DataDir.OpenGroups(n.opts.RaftLog); err != nil {
		return err
	}
	if err := n.groups.stores.Forget(n.State().Version); err != nil {
		return errors.Join(err, n.groups.stores.Close())
	}
	for _, r := range n.groups.stores.Records() {
		if err := n.openOwnership(r); err != nil {
			for _, o := range n.groups.all() {
				err = errors.Join(err, o.group.Close())
			}
			return errors.Join(err, n.groups.stores.Close())
		}
	}
	return nil
}

// openOwnership opens a group. It bootstraps the log if this node is one of the first voters.
func (n *Node) openOwnership(r state.GroupRecord) error {
	disk, err := n.groups.stores.Open(r)
	if err != nil {
		return err
	}
	disk.Votes.Failed = func(err error) { n.disk.Note("vote", err, false) }
	version, heartbeat := n.timing()
	if boottime.Now() < n.start.promiseEnd { // the start-up promise may be longer than any in the state
		heartbeat.Previous = max(heartbeat.Previous, n.start.promise)
	}
	network := group.NewNetwork(n.port.Layer(r.ID), n.opts.Identity.NodeID, n.Advertise, heartbeat.Promise(), n.log)
	logs, err := raft.NewLogCache(64, &store.WatchedStore{LogStore: n.bounded(disk.Log), Disk: n.disk})
	if err != nil {
		network.Close()
		return fmt.Errorf("open log of group %s: %w", r.Name, err)
	}
	parts := group.Options{
		Name: r.ID, Self: n.opts.Identity.NodeID, Log: n.log.With("ownership", r.Name), Now: boottime.Now, Heartbeat: heartbeat, Version: version,
		First: state.NewGroup(r), Members: n.listed,
		Sink: n.sink(r.ID), Lateness: n.opts.Lateness, Inner: network, Logs: logs, Stable: disk.Votes, Snapshots: disk.Snapshots,
		Peers: memberCalls{n.client, n.releases}, Changed: group.NewBroadcastTo(n.groupChanged), RaftLog: n.opts.RaftLog,
		Order: n.order(r.ID), DiskFault: n.disk.Broken, TermSaved: disk.Votes.Saved, Reserve: disk.Votes.Reserve, Retimed: network.Retime, Beats: n.beats,
		FencedOut: n.overText(), StartupHold: !n.epochs.asked.Load(), Siblings: n.all, Vote: n.opts.Pair.Vote(),
		TryDisk: n.probe.Try, Replaceable: n.replaceable, Carried: n.before.take(r.ID),
		Rush: n.opts.Rush, Deadlines: n.opts.Deadlines,
	}
	here := slices.ContainsFunc(r.Voters, func(v state.GroupVoter) bool { return v.ID == n.opts.Identity.NodeID })
	if here && !disk.Existing {
		if err := group.BootstrapGroup(parts, r.Voters); err != nil {
			network.Close()
			return err
		}
		// A process that has just started may be the result of a recovery. It must wait for the
		// leases of the lost nodes, even in a group that it bootstraps only now.
		parts.Begun = boottime.Now() >= n.start.promiseEnd
		_, parts.FirstLeader = n.groups.firstLed.Load(r.ID)
	}
	g, err := group.Open(parts)
	if err != nil {
		network.Close()
		return err
	}
	opened := g.Position()
	opened.Term = max(opened.Term, disk.Votes.MayHaveVotedIn())
	n.groups.add(&ownership{record: r, group: g, opened: opened})
	// Catch up on the changes that the other groups received while this one was being opened.
	g.SetTiming(n.timing())
	if n.epochs.asked.Load() {
		g.EndStartupHold()
	}
	if n.holders != nil {
		g.Watch(n.holders)
		if f := n.FencedOut(); f != nil {
			g.FenceOut(f.Text)
		}
	}
	return nil
}

// noteFirstLed records the groups, not yet open, of which this node is the preferred first leader. The
// state shows where their addresses come from only until reportFreed, which may finish before the
// group is open.
func (n *Node) noteFirstLed(s *state.State) {
	for id, r := range s.Groups {
		if n.Group(id) == nil && n.gives(s, r) {
			n.groups.firstLed.Store(id, true)
		}
	}
}

// gives reports whether this node owned a new group's addresses when the group was created.
func (n *Node) gives(s *state.State, r state.GroupRecord) bool {
	switch from := s.ComesFrom(r.ID); from {
	case "":
		return false
	case state.DefaultGroup:
		return n.group.Wrote(r.Created) // leadership may have moved since
	default:
		g := n.Group(from)
		return g != nil && g.Status().Leading
	}
}

// timing returns the newest heartbeat setting that this node knows, and its state version.
func (n *Node) timing() (uint64, state.HeartbeatSetting) {
	return newestTiming(n.State(), *n.persisted.cache.Load(), n.opts.Heartbeat)
}

// newestTiming chooses the newer of the state's setting and the one on disk, because the voter has
// promised by that one. After a start, the state is for a while only that of a snapshot.
func newestTiming(s *state.State, c store.Cache, configured time.Duration) (uint64, state.HeartbeatSetting) {
	known := c.Heartbeat.Current != 0
	switch {
	case s.Founded() && (!known || s.Version >= c.Version):
		return s.Version, s.Heartbeat
	case known:
		return c.Version, c.Heartbeat
	}
	return 0, state.HeartbeatSetting{Configured: configured, Current: configured, Previous: configured}
}

// listed returns the state whose members the groups' leases may rely on. After a start it is empty
// until the log is applied as far as the version on disk. The unapplied part may remove a member,
// and that member still uses an outdated timing.
func (n *Node) listed() *state.State { return listedBy(n.State(), n.start.version) }

func listedBy(s *state.State, wasAt uint64) *state.State {
	if s.Version < wasAt {
		return nobody
	}
	return s
}

var nobody = state.New()

// keepGroups runs the groups that the state lists, until ctx ends.
func (n *Node) keepGroups(ctx context.Context) error {
	var running errgroup.Group
	defer func() {
		for _, o := range n.groups.all() {
			if o.stop != nil {
				o.stop()
			}
		}
		running.Wait()
	}()
	ticks := wait.NewTicker(membershipInterval)
	defer ticks.Stop()
	for {
		changed := n.Changed()
		s := n.State()
		n.noteFirstLed(s)
		fault := ""
		for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
			if n.Group(id) != nil {
				continue
			}
			switch err := n.openOwnership(s.Groups[id]); {
			case errors.Is(err, store.ErrGroupEnded): // an old state is being replayed
				continue
			case err != nil:
				fault = fmt.Sprintf("cannot take part in group %s: %s", s.Groups[id].Name, err)
				continue
			}
			n.log.Info("ownership group started", "ownership", s.Groups[id].Name, "id", id)
			n.changed.Notify()
		}
		if old := n.groups.fault.Swap(&fault); fault != "" && (old == nil || *old != fault) {
			n.log.Error(fault)
			n.changed.Notify()
		}
		for id, o := range n.groups.all() {
			_, wanted := s.Groups[id]
			switch {
			case !wanted && s.Version >= o.record.Created: // an older state predates the group
				if o.stop != nil {
					o.stop()
					<-o.ended
				} else if err := o.group.Close(); err != nil {
					n.log.Debug("cannot close a group that never ran", "ownership", o.record.Name, "error", err)
				}
				n.groups.remove(id)
				n.groups.firstLed.Delete(id)
				if err := n.groups.stores.Drop(id, s.Version); err != nil {
					n.log.Error("cannot remove the files of an ended group", "ownership", o.record.Name, "error", err)
				}
				n.opts.Pair.Vote().Detach(id)
				n.log.Info("ownership group has ended", "ownership", o.record.Name, "id", id)
				n.changed.Notify()
			case o.stop == nil:
				var bounded context.Context
				bounded, o.stop = context.WithCancel(ctx)
				o.ended = make(chan struct{})
				running.Go(func() error {
					defer close(o.ended)
					if err := o.group.Run(bounded); err != nil {
						n.log.Debug("group ended", "ownership", o.record.Name, "error", err)
					}
					return nil
				})
			}
		}
		select {
		case <-changed:
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// reconcileGroups updates the groups that this node leads from the default group's state: their
// configuration and their address list. It also reports the addresses that they have given up.
func (n *Node) reconcileGroups(ctx context.Context) error {
	s := n.State()
	if !s.Founded() {
		return nil
	}
	n.noteFirstLed(s)
	reports := make(map[string]SeenReport)
	for _, r := range n.reports.Relayed() {
		reports[r.NodeID] = r
	}
	var failures []error
	var noting sync.Mutex
	var changing sync.WaitGroup
	note := func(name string, err error) {
		noting.Lock()
		defer noting.Unlock()
		if err != nil && !errors.Is(err, raft.ErrNotLeader) && !errors.Is(err, raft.ErrLeadershipLost) {
			failures = append(failures, fmt.Errorf("group %s: %w", name, err))
		}
	}
	for id, o := range n.groups.all() {
		if !o.group.Status().Leading {
			continue
		}
		name := o.record.Name
		if _, wanted := s.Groups[id]; !wanted {
			continue
		}
		note(name, o.group.FollowList(ctx, s))
		changing.Go(func() { note(name, n.changeServers(o.group, s, reports)) }) // the groups share their syncs
		note(name, n.reportFreed(ctx, o.group, s, o.group.State().ListVersion))
	}
	if n.group.Status().Leading {
		note(state.DefaultGroup, n.reportFreed(ctx, n.group, s, s.Version))
	}
	changing.Wait()
	return errors.Join(failures...)
}

// reportFreed tells the default group's leader that a group led by this node has given up its
// leaving addresses. The group's log then has a list, of version list, without them, and they are
// gone from this node. Other nodes may still have them, but not with a lease: an earlier leader's
// lease ended before this node was elected, and a later leader has this list in its log (Raft
// thesis, 3.6.3).
func (n *Node) reportFreed(ctx context.Context, g *group.Group, s *state.State, list uint64) error {
	version := s.DoneUpTo(g.Name(), list)
	if version == 0 {
		return nil
	}
	if n.opts.Released != nil && !n.opts.Released(g.Name(), version, s.LeavingAddresses(g.Name())) {
		return nil // retried in a later round
	}
	// This node's kernel says nothing about another node that may lead by now.
	status := g.Status()
	if !status.Leading || n.pairFacts(g, s, nil).peerMayStandIn(g.Configuration()) {
		return nil
	}
	free := state.FreeCommand{Group: g.Name(), Version: version}
	if n.group.Status().Leading {
		return notStale(n.Apply(ctx, state.Command{Free: &free}))
	}
	leader, address := n.leader()
	if leader == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return notStale(n.client.CallNode(ctx, leader, address, pathFree, freed{FreeCommand: free, Term: status.Term}, nil))
}

// notStale drops the refusals that mean that the report is no longer needed.
func notStale(err error) error {
	var refused *state.Refusal
	if errors.As(err, &refused) && (refused.Code == state.CodeBadRequest || refused.Code == state.CodeNotFound || refused.Code == state.CodeNotLeader) {
		return nil
	}
	return err
}

// A freed is a group leader's report that the group has given up its leaving addresses.
type freed struct {
	state.FreeCommand
	// Term is the term in which the sender leads the group.
	Term uint64 `json:"term"`
}

// handleFree handles a freed message on the default group's leader. The report frees addresses for another
// group, so it must come from the leader that this node follows in the reporting group.
func (n *Node) handleFree(ctx context.Context, f freed) (any, error) {
	peer := port.PeerFromContext(ctx)
	if _, ok := n.State().Nodes[peer]; !ok {
		return nil, state.Refuse(state.CodeNotMember, "", "node %s is not a member", peer)
	}
	if err := n.believed(ctx); err != nil {
		return nil, err
	}
	g := n.Group(f.Group)
	if g == nil || f.Group == state.DefaultGroup {
		return nil, state.Refuse(state.CodeNotFound, "", "no group %.64q runs here", f.Group)
	}
	if !g.Follows(f.Term, senderFrom(ctx).Key()) {
		return nil, state.Refuse(state.CodeNotLeader, "", "this node does not follow node %s in term %d of group %s", peer, f.Term, f.Group)
	}
	return nil, n.Apply(ctx, state.Command{Free: &f.FreeCommand})
}

// changeServers makes the first needed change to a group's configuration that Raft accepts.
func (n *Node) changeServers(g *group.Group, s *state.State, reports map[string]SeenReport) error {
	leader, _ := n.group.Leader()
	s = withoutLeaving(s, reports[leader])
	changes := raftChanges(s, n.opts.Identity.NodeID, g.Configuration(), reports, g.HasLog)
	changes = n.pairFacts(g, s, reports).withThirdVoter(g.Configuration(), changes)
	return firstChange(changes, func(c raftChange) error { return n.changeRaft(g, c) })
}
