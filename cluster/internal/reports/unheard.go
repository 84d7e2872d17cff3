package reports

import (
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// unheardAfter is how long a member must fail to reply before that is reported. It exceeds
// Fresh, so that a member that has died or has just returned is not.
const unheardAfter = Fresh + 2*Interval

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

// findUnheard returns the members for Report.Unheard. Only Run calls it.
func (e *Exchange) findUnheard() []Unheard {
	var all []Unheard
	s := e.main().State()
	for _, r := range e.Relayed() {
		if _, member := s.Nodes[r.NodeID]; !member || r.NodeID == e.opts.Self || r.Age >= Fresh {
			continue
		}
		if e.opts.Unreachable(r.NodeID) {
			all = append(all, Unheard{Node: r.NodeID})
		} else if id := e.silentIn(s, r.NodeID); id != "" {
			all = append(all, Unheard{Node: r.NodeID, Group: id})
		}
	}
	return e.unheard.lasting(e.now(), all)
}

// silentIn returns an ownership group that this node leads without a member's replies, or "".
func (e *Exchange) silentIn(s *state.State, nodeID string) string {
	for _, g := range e.opts.Groups()[1:] {
		if ago, ok := g.LastAck(nodeID); (!ok || ago > max(s.Heartbeat.Promise(), Interval)) && g.Status().Leading {
			return g.Name()
		}
	}
	return ""
}
