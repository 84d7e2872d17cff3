package cluster

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
)

// testDisk writes to the places that Raft writes to, without changing Raft's data.
func (n *Node) testDisk() error {
	if err := store.TestWrite(n.opts.DataDir.GroupDir(state.DefaultGroup)); err != nil {
		return err
	}
	if err := n.store.SetUint64([]byte("disk test"), uint64(time.Now().Unix())); err != nil {
		return fmt.Errorf("test log: %w", err)
	}
	if err := n.groups.stores.TestWrite(); err != nil {
		return err
	}
	return n.votes.Rewrite()
}

// LogFault returns why this node cannot follow the cluster's log, or "". The node may be unable to
// write its log or vote, may not understand the log, or may be fenced out. It must not own until
// the fault has ended and its log has caught up.
func (n *Node) LogFault() string {
	if err := n.group.Stopped(); err != nil {
		return err.Error()
	}
	if f := n.FencedOut(); f != nil {
		return "this node does not take part: " + f.Text
	}
	if why := n.groups.fault.Load(); why != nil && *why != "" {
		return *why
	}
	return n.disk.Fault()
}

// DiskFault returns why this node cannot write its log or vote, or "". LogFault includes it.
func (n *Node) DiskFault() string { return n.disk.Fault() }

// DiskHealth says whether this node could write a vote now. Beside DiskFault it has the result of
// the periodic test write, which does not keep the node from owning.
func (n *Node) DiskHealth() store.DiskHealth {
	h := n.probe.Health()
	h.Fault = cmp.Or(n.disk.Fault(), h.Fault)
	return h
}
