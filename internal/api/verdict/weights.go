package verdict

import (
	"fmt"
	"math/big"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/check"
)

// The rule in this file finds checks that can never move the addresses.

const (
	// weightMargin is added to the smallest weight that would do, which leaves room for a change of priority.
	weightMargin = 10
	maxWeight    = 253
)

// A rank is a node's priority in a group while all its checks pass.
type rank struct {
	node     string
	priority int
	// effective is the present priority, by the same instances.
	effective int
	checks    []weighted
}

// A weighted is one check, with what its failure costs in all instances that track it.
type weighted struct {
	name            string
	cost, instances int
	// ignored means that an instance has priority 255, at which no weight counts.
	ignored bool
}

func (j *judge) rankOf(g api.Group, node string) rank {
	r := rank{node: node}
	for _, in := range j.member(node).Checks {
		if !j.includes(g, in.Name) {
			continue
		}
		r.priority, r.effective = r.priority+in.Healthy(), r.effective+in.Effective
		for _, t := range in.Terms {
			if t.Weight == 0 || t.Kind == check.KindFile { // the number in a file multiplies its weight
				continue
			}
			name := t.Kind + " " + t.Name
			i := slices.IndexFunc(r.checks, func(w weighted) bool { return w.name == name })
			if i < 0 {
				i, r.checks = len(r.checks), append(r.checks, weighted{name: name})
			}
			w := &r.checks[i]
			if w.instances++; in.Base == 255 {
				w.ignored = true
			} else {
				w.cost += max(t.Weight, -t.Weight)
			}
		}
	}
	return r
}

// decides reports whether the failure of the check with index i can use up a lead, alone or as the last of several.
func decides(checks []weighted, i, lead int) bool {
	sums, shifted := big.NewInt(1), new(big.Int) // a bit for each sum that the other checks can cost
	for k, other := range checks {
		if k != i && other.cost <= lead {
			sums.Or(sums, shifted.Lsh(sums, uint(other.cost)))
		}
	}
	for sum := max(lead+1-checks[i].cost, 0); sum <= lead; sum++ {
		if sums.Bit(sum) == 1 {
			return true
		}
	}
	return false
}

// weakChecks judges the checks of the preferred node. With equal priorities the owner stays, so a failure
// must cost more than that node's lead.
func weakChecks(j *judge) {
	for _, g := range j.Groups {
		var ranks []rank
		for _, n := range g.Nodes {
			if r := j.rankOf(g, n.Name); r.priority > 0 && r.effective == n.Priority { // a witness has none, and a long report is cut
				ranks = append(ranks, r)
			}
		}
		if len(ranks) < 2 || !g.NeedsOwner() {
			continue
		}
		slices.SortStableFunc(ranks, func(a, b rank) int { return b.priority - a.priority })
		best, next := ranks[0], ranks[1]
		lead := best.priority - next.priority
		var byCost memo[int, bool]
		for i, w := range best.checks {
			if byCost.get(w.cost, func() bool { return decides(best.checks, i, lead) }) {
				continue
			}
			p := j.Add(weakCheck, best.node, "%s can never move %s: its failure costs %s %d of priority, but %s is %d behind",
				w.name, subjectOf(g), best.node, w.cost, next.node, lead)
			p.Groups = []string{g.Name}
			p.Fix = hint.Run(fmt.Sprintf("give it weight -%d on all nodes, or no weight, and run", min(lead/w.instances+weightMargin, maxWeight)), "raftvip reload")
			if w.ignored {
				p.Fix = hint.Plain("no weight counts at priority 255").Run("remove the weight on "+best.node+", and run there", "raftvip reload")
			}
		}
	}
}
