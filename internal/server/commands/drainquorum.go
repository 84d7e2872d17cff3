package commands

import (
	"fmt"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/owner"
)

// drainWarnings warns if the cluster needs the vote of a drained node, because the operator's next step is to stop it.
// newest is the node that has just been drained, which the status may not show yet.
func drainWarnings(st api.Status, newest string) []string {
	var drained []string
	staying, owners := 0, 0
	for _, n := range st.Nodes {
		if votes := n.Role == "voter" || n.Role == "witness"; !votes || !n.Alive {
			continue
		}
		if n.Role == "voter" {
			owners++
		}
		if n.Drained || n.Name == newest {
			drained = append(drained, n.Name)
		} else {
			staying++
		}
	}
	voters := st.Cluster.Voters
	majority := voters/2 + 1
	if voters < 3 || staying >= majority || len(drained) == 0 { // a pair has its tie-breaker
		return nil
	}
	text := fmt.Sprintf("the addresses fall silent if you stop %s: keep %d of the %d voters running", owner.ListOf(drained), majority, voters)
	if canBecomePair := voters == 3 && owners == 3 && staying == 1; canBecomePair {
		text += "; to stop both, make the cluster a pair first (docs/operations.md#from-three-nodes-to-two), and run on " + newest + ": raftvip leave"
	}
	return []string{text}
}
