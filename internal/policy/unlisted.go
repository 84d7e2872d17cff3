package policy

import "slices"

// ExcuseUnlisted returns the nodes as they are to be compared. The group goes to the node that can add most
// addresses. If that node fails, and leads only by addresses that a working node's file lacks, such addresses
// count against no node. One file's new LAN would otherwise draw all addresses to a dead service.
//
// The choice is made for all nodes at once, because a rule for each two of three could move the group in a circle.
func ExcuseUnlisted(nodes []Node) []Node {
	if !slices.ContainsFunc(nodes, func(n Node) bool { return n.Coverage.Unlisted > 0 }) {
		return nodes
	}
	var reporting []Node
	for _, n := range nodes {
		if n.ReportAge <= MaxReportAge {
			reporting = append(reporting, n.assumeReachable())
		}
	}
	order := ranked(reporting, "")
	losesByUnlisted := func(n Node) bool {
		return n.shortOf(order[0]).addresses > 0 && n.excused().worksBetterThan(order[0].excused())
	}
	if !slices.ContainsFunc(order, losesByUnlisted) {
		return nodes
	}
	excused := make([]Node, len(nodes))
	for i, n := range nodes {
		excused[i] = n.excused()
	}
	return excused
}

// assumeReachable returns the node as one that could be handed leadership. Only the leader knows whether that is so,
// and all nodes must reach the same result.
func (n Node) assumeReachable() Node {
	n.Voter, n.Connected, n.CaughtUp = true, true, true
	return n
}

// excused returns the node without the addresses that its file lacks, unless none would be left.
func (n Node) excused() Node {
	if c := &n.Coverage; c.Missing < c.Wanted {
		c.Wanted, c.Missing, c.Unlisted = c.Wanted-c.Unlisted, c.Missing-c.Unlisted, 0
	}
	return n
}

// worksBetterThan reports whether a failure of the other node would move the group to n.
func (n Node) worksBetterThan(other Node) bool {
	if order := n.shortOf(other).order(); order != 0 {
		return order < 0
	}
	return other.failsMoreThan(n) && other.Priority < n.Priority
}
