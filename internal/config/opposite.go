package config

import (
	"cmp"
	"fmt"
	"slices"
)

// A Preference is the priority of each instance in one node's file.
type Preference struct {
	Node       string
	Priorities map[string]int // by instance
}

// Opposite describes the consequence when the files prefer different owners for instances that move
// together. It returns "" if the files agree. instances gives the order of comparison.
func Opposite(nodes []Preference, instances []string) string {
	var first, at string
	for _, name := range instances {
		node := preferred(nodes, name)
		switch {
		case node == "":
		case first == "":
			first, at = name, node
		case node != at:
			return fmt.Sprintf("vrrp_instance %s is wanted on %s and %s on %s, but with ownership together all have one owner: %s; write ownership separate into the raft block of each file",
				shorten(first), at, shorten(name), node, byTheSum(nodes))
		}
	}
	return ""
}

// preferred returns the node with the highest priority for an instance, or "" if there is a tie.
func preferred(nodes []Preference, instance string) string {
	best, node, several := 0, "", false
	for _, n := range nodes {
		switch p, ok := n.Priorities[instance]; {
		case !ok:
			return ""
		case p > best:
			best, node, several = p, n.Node, false
		case p == best:
			several = true
		}
	}
	if several || len(nodes) < 2 {
		return ""
	}
	return node
}

// byTheSum describes which node owns all instances, by the sum of the priorities.
func byTheSum(nodes []Preference) string {
	sum := func(n Preference) (all int) {
		for _, p := range n.Priorities {
			all += p
		}
		return all
	}
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b Preference) int { return cmp.Compare(sum(b), sum(a)) })
	if a, b := sum(nodes[0]), sum(nodes[1]); a != b {
		return fmt.Sprintf("%s, where the priorities add up to %d, and to %d on %s", nodes[0].Node, a, b, nodes[1].Node)
	}
	return fmt.Sprintf("the current owner, as the priorities add up to %d on %s and %s", sum(nodes[0]), nodes[0].Node, nodes[1].Node)
}
