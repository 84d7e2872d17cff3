package cluster

import (
	"maps"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A Predecessor is the last process of this node, which has exited while its kernel went on serving. Only one
// process may continue it, and only if it finds the leases still running after that exit.
type Predecessor struct {
	// Run is the predecessor's Node.Run.
	Run identity.Incarnation
	// Leases are the results of group.Group.Carry, by group ID.
	Leases map[string]group.Carried
}

// Incarnation returns the incarnation of this process, for Predecessor.Run.
func (n *Node) Incarnation() identity.Incarnation { return n.holders.Run }

// ReportNow sends this node's report without waiting for its interval, as after a change of Options.WantedHeartbeat.
func (n *Node) ReportNow() { n.reports.Wake() }

// predecessor hands out Options.Predecessor while the node is opened.
type predecessor struct {
	run    identity.Incarnation
	leases map[string]group.Carried
}

func predecessorOf(p *Predecessor) predecessor {
	if p == nil {
		return predecessor{}
	}
	return predecessor{p.Run, maps.Clone(p.Leases)}
}

// take returns a group's lease only once. A group that is opened again may have promised something meanwhile.
func (p *predecessor) take(id string) *group.Carried {
	c, ok := p.leases[id]
	if !ok {
		return nil
	}
	delete(p.leases, id)
	return &c
}

// continuedBy returns the incarnation of a process that would have run as fresh. It is the predecessor's,
// unless the data directory was replaced in between.
func (p *predecessor) continuedBy(fresh identity.Incarnation) identity.Incarnation {
	isAsRecent := fresh.Start.Term >= p.run.Start.Term && fresh.Start.Index >= p.run.Start.Index
	if p.run.Boot == "" || p.run.Generation != fresh.Generation || !isAsRecent {
		return fresh
	}
	return p.run
}
