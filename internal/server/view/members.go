package view

import (
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
)

// AwaitsMasterHook reports whether a hook may still set up the routes or the service of a standby.
func AwaitsMasterHook(g health.GroupReport) bool { return g.Duties.MasterHook && !g.Owning }

// candidates are the members as the policy sees them in a group. connected reports whether
// a node answers.
func (v *View) candidates(t Group, reports map[string]health.Seen, connected func(nodeID string) bool) []policy.Node {
	suffrages := v.from.Node.SuffragesIn(t.ID)
	votes := func(id string) bool { return suffrages[id] == cluster.SuffrageVoter }
	return health.Candidates(t.State(), t.ID, v.from.Node.Self().NodeID, health.In(t.ID, reports), votes, connected, false)
}

// Reporting returns a group's candidates, of which those with a recent report count as connected.
func (v *View) Reporting(t Group, reports map[string]health.Seen) []policy.Node {
	return v.candidates(t, reports, func(id string) bool { return Alive(reports[id]) })
}

// Electable returns a group's candidates for checking an operator's request. It judges their
// liveness from this node's contacts as the leader of leads.
func (v *View) Electable(t Group, leads Raft) []policy.Node {
	s := v.from.Node.State()
	return v.candidates(t, v.Reports(), func(id string) bool { return Contact(leads.LastAck).Recent(s, id) })
}

// NoNode is the refusal for a name that no member has.
func NoNode(s *state.State, name string) error {
	return state.Refuse(state.CodeNotFound, "the nodes are: "+strings.Join(s.NodeNames(), ", "), "no node %s", name)
}

// VoterIDs returns the nodes that vote, in no particular order.
func VoterIDs(suffrages map[string]cluster.Suffrage) (ids []string) {
	for id, suffrage := range suffrages {
		if suffrage == cluster.SuffrageVoter {
			ids = append(ids, id)
		}
	}
	return ids
}

// A Contact returns how long ago a member last answered; ok is false if it never has.
type Contact func(id string) (ago time.Duration, ok bool)

// Recent reports whether a member counts as one that answers.
func (c Contact) Recent(s *state.State, id string) bool {
	ago, ok := c(id)
	return ok && policy.InContact(ago, s.Heartbeat.Current)
}

// Voters reports, by name, whether each voter of the default group answers this leader.
func (v *View) Voters(s *state.State) map[string]bool {
	return Answering(s, v.from.Node.Self().NodeID, v.from.Node.Suffrages(), v.DefaultRaft().LastAck)
}

// Answering reports, by name, whether each voter answers. A removed member that is still in Raft's
// configuration is disconnected, so it counts as silent.
func Answering(s *state.State, self string, suffrages map[string]cluster.Suffrage, heard Contact) map[string]bool {
	out := make(map[string]bool)
	for _, id := range VoterIDs(suffrages) {
		node, member := s.Nodes[id]
		if !member {
			out[id] = false
			continue
		}
		out[node.Name] = id == self || heard.Recent(s, id)
	}
	return out
}

// AliveAge is the age up to which a report says that its node is alive.
const AliveAge = 3 * time.Second

// Alive reports whether a node has sent a health report recently.
func Alive(h health.Seen) bool { return h.Known && h.Age < AliveAge }
