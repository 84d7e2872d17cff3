package status

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A reserve is what one group has left for a failover.
type reserve struct {
	// voters are those of the group's configuration, and able those that could vote now.
	voters, able int
	// serves is set if the group has addresses. owners are the able voters that could own them.
	serves bool
	owners int
}

// survives returns the N of "survives the loss of N": how many nodes may fail, whichever they are,
// so that every group still has a majority and every address an owner.
func survives(groups []reserve) int {
	n := state.MaxNodes
	for _, g := range groups {
		n = min(n, g.able-(g.voters/2+1))
		if g.serves {
			n = min(n, g.owners-1)
		}
	}
	return max(n, 0)
}

// replaces reports whether a node could serve as much of a group as any other. An unselected
// node can once the application has given it the role.
func replaces(n api.GroupNode, all []api.GroupNode) bool {
	serves := n.Serves() && n.Reachable()
	if n.Unselected {
		return serves
	}
	return n.Eligible && serves && !slices.ContainsFunc(all, func(o api.GroupNode) bool { return o.Eligible && o.Missing < n.Missing })
}

// tolerates applies survives to a status. It returns nil if the answering voters are unknown.
// silent names the voters that do not answer the cluster's leader.
func (rep *Reporter) tolerates(st api.Status, silent []string) *int {
	if st.Cluster.Reachable == 0 {
		return nil
	}
	able := ableNodes(st, silent, rep.Node.Reports())
	var all []reserve
	for _, id := range rep.Node.Groups() {
		var r reserve
		var shown []api.GroupNode
		name := rep.Node.GroupName(id)
		if i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return g.Name == name }); i >= 0 {
			r.serves, shown = st.Groups[i].NeedsOwner(), st.Groups[i].Nodes
		}
		for _, node := range view.VoterIDs(rep.Node.SuffragesIn(id)) {
			if r.voters++; able[node] != "" {
				r.able++
			}
			if slices.ContainsFunc(shown, func(n api.GroupNode) bool { return n.Name == able[node] && replaces(n, shown) }) {
				r.owners++
			}
		}
		if st.Tiebreak != nil && st.Tiebreak.Ready { // either node can obtain the third vote, or stand in
			r.voters, r.able = r.voters+1, r.able+1
		}
		all = append(all, r)
	}
	return new(survives(all))
}

// ableNodes returns the names of the members that could vote now, by node ID. Of two members that
// cannot reach each other, only one counts.
func ableNodes(st api.Status, silent []string, reports []cluster.SeenReport) map[string]string {
	able := make(map[string]string)
	for _, n := range st.Nodes {
		// A node without TCP may still answer heartbeats by UDP, but it can neither report nor vote.
		cutOff := n.ReportAge > 0 && !n.Alive && !n.Answers
		if !cutOff && n.DiskFault == "" && !slices.Contains(silent, n.Name) {
			able[n.ID] = n.Name
		}
	}
	for _, f := range st.Findings {
		if f.Kind != identity.FindingDiverged {
			delete(able, f.Node)
		}
	}
	for _, r := range reports {
		for _, u := range r.Unheard {
			if r.Age < view.AliveAge && (u.Group != "" || able[r.NodeID] != "") {
				delete(able, u.Node)
			}
		}
	}
	return able
}

// addDiskHealth adds the results of the members' test writes to their status.
func addDiskHealth(nodes []api.Node, reports []cluster.SeenReport) {
	for _, r := range reports {
		if i := slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == r.NodeID }); i >= 0 {
			nodes[i].DiskFault = cmp.Or(nodes[i].DiskFault, display.Clean(r.Disk.Fault))
			nodes[i].DiskSync = r.Disk.Sync.Seconds()
		}
	}
}
