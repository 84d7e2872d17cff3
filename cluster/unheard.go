package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// An Unheard is a member that reports to the cluster's leader, but does not reply to the reporting
// node. Its vote could be missing in a failover.
type Unheard struct {
	Node string `json:"node"` // node ID
	// Group is the ID of an ownership group that the reporting node leads, and in which the member
	// acknowledges nothing. It is "" if the member cannot be reached at all.
	Group string `json:"group,omitempty"`
}

// unheardAfter is how long a member must fail to reply before that is reported. It exceeds
// reportFresh, so that a member that has died or has just returned is not.
const unheardAfter = reportFresh + 2*reportInterval

// unheardSince records since when each member has failed to reply, by node ID.
type unheardSince map[string]time.Duration

// lasting takes the members that fail to reply now, and returns those that have for unheardAfter.
func (u unheardSince) lasting(now time.Duration, all []Unheard) (out []Unheard) {
	maps.DeleteFunc(u, func(id string, _ time.Duration) bool {
		return !slices.ContainsFunc(all, func(m Unheard) bool { return m.Node == id })
	})
	for _, m := range all {
		if since, ok := u[m.Node]; !ok {
			u[m.Node] = now
		} else if now-since >= unheardAfter {
			out = append(out, m)
		}
	}
	return out
}

// findUnheard returns the members for Report.Unheard. Only keepReporting calls it.
func (n *Node) findUnheard() []Unheard {
	var all []Unheard
	s := n.State()
	for _, r := range n.reports.all() {
		if _, member := s.Nodes[r.NodeID]; !member || r.NodeID == n.opts.Identity.NodeID || r.Age >= reportFresh {
			continue
		}
		if n.beats.Unreachable(r.NodeID) {
			all = append(all, Unheard{Node: r.NodeID})
		} else if id := n.silentIn(s, r.NodeID); id != "" {
			all = append(all, Unheard{Node: r.NodeID, Group: id})
		}
	}
	return n.unheard.lasting(boottime.Now(), all)
}

// silentIn returns an ownership group that this node leads without a member's replies, or "".
func (n *Node) silentIn(s *state.State, nodeID string) string {
	for _, g := range n.all()[1:] {
		if ago, ok := g.LastAck(nodeID); (!ok || ago > max(s.Heartbeat.Promise(), reportInterval)) && g.Status().Leading {
			return g.Name()
		}
	}
	return ""
}
