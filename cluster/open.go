package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// openGroup opens the default group, with the heartbeat setting from the given state version.
func (n *Node) openGroup(heartbeat state.HeartbeatSetting, version uint64) error {
	id := n.opts.Identity
	disk, err := store.Open(n.opts.DataDir.GroupDir(state.DefaultGroup), id.HasLog, version, n.opts.RaftLog)
	if err != nil {
		return err
	}
	disk.Votes.Failed = func(err error) { n.disk.Note("vote", err, false) }
	network := group.NewNetwork(n.port.Layer(state.DefaultGroup), n.opts.Identity.NodeID, n.Advertise, heartbeat.Promise(), n.log)
	fail := func(err error) error {
		network.Close()
		disk.Close()
		return err
	}
	n.usedLog = func() int64 { return disk.UsedBy(n.opts.DataDir.GroupDir(state.DefaultGroup)) }
	logs, err := raft.NewLogCache(512, &store.WatchedStore{LogStore: n.bounded(disk.Entries), Disk: n.disk})
	if err != nil {
		return fail(fmt.Errorf("open log: %w", err))
	}
	parts := group.Options{
		Name: state.DefaultGroup, Self: id.NodeID, Log: n.log, Now: boottime.Now, Heartbeat: heartbeat, Version: version,
		Sink: n.sink(state.DefaultGroup), Lateness: n.opts.Lateness, Inner: network, Logs: logs, Stable: disk.Votes, Snapshots: disk.Snapshots,
		Peers: memberCalls{n.client, n.releases}, Changed: n.changed, RaftLog: n.opts.RaftLog,
		Order: n.order(state.DefaultGroup), DiskFault: n.disk.Broken, TermSaved: disk.Votes.Saved, Reserve: disk.Votes.Reserve, Retimed: network.Retime, Beats: n.beats,
		FencedOut: n.overText(), StartupHold: !n.epochs.asked.Load(), Siblings: n.all, Vote: n.opts.Pair.Vote(),
		TryDisk: n.probe.Try, Replaceable: n.replaceable, Carried: n.before.take(state.DefaultGroup),
		Rush: n.opts.Rush, Deadlines: n.opts.Deadlines,
	}
	n.start.hasLog = disk.Existing
	if id.Origin == store.OriginInit && !n.start.hasLog {
		if err := group.BootstrapAlone(parts, n.Advertise()); err != nil {
			return fail(err)
		}
		if err := n.mark(); err != nil {
			return fail(fmt.Errorf("bootstrap cluster: %w", err))
		}
		n.start.hasLog = true
	}
	if n.group, err = group.Open(parts); err != nil {
		return fail(err)
	}
	n.store, n.votes = disk.Log, disk.Votes
	return nil
}

// order wraps Options.Order. It returns no nodes until the node runs.
func (n *Node) order(group string) func(lost string) []string {
	if n.opts.Order == nil {
		return nil
	}
	return func(lost string) []string {
		if !n.running.Load() {
			return nil
		}
		return n.opts.Order(group, lost)
	}
}

// sink wraps Options.Sink.
func (n *Node) sink(id string) group.LeaseSink {
	if n.opts.Sink == nil {
		return noSink{}
	}
	return n.opts.Sink(id)
}

// A noSink is the lease sink of a node that never owns.
type noSink struct{}

func (noSink) Renew(uint64, time.Duration) {}
func (noSink) Revoke(uint64)               {}

// bounded applies Options.MaxLogs to a log.
func (n *Node) bounded(log raft.LogStore) raft.LogStore {
	if n.opts.MaxLogs == 0 {
		return log
	}
	return &store.BoundedLog{LogStore: log, Max: n.opts.MaxLogs, Used: func() int64 {
		used := n.usedLog()
		if n.groups.stores != nil {
			used += n.groups.stores.Used()
		}
		return used
	}}
}
