package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// owner waits until all running nodes agree on an owner, and the address is there and nowhere else.
// If want is nil, any owner will do that is not about to hand over.
func owner(t *testing.T, c *Cluster, want *Node, conds ...func(api.Status) error) *Node {
	t.Helper()
	name := ""
	if want != nil {
		name = want.Name
	} else {
		conds = append(conds, noMoveDue)
	}
	n, err := c.WaitAgreed(bounded(t, 20*time.Second), name, conds...)
	must(t, err)
	must(t, c.WaitHeldBy(bounded(t, 10*time.Second), n, vip4))
	return n
}

// nextOwner waits until all running nodes agree on another owner than before, which is not about to
// hand over.
func nextOwner(t *testing.T, c *Cluster, before *Node) *Node {
	t.Helper()
	n, err := c.WaitAgreed(bounded(t, 20*time.Second), "", noMoveDue, func(st api.Status) error {
		if st.Groups[0].Owner == before.Name {
			return fmt.Errorf("%s still owns", before.Name)
		}
		return nil
	})
	must(t, err)
	return n
}

// keptFromBetter matches an owner's lasting reasons not to hand over to a node of higher priority.
var keptFromBetter = regexp.MustCompile(`, but (an operator moved|is configured with nopreempt|must wait)`)

// noMoveDue fails while a better node is about to preempt the owner. All nodes agree on the old owner
// for a moment after a better node has returned, and a test must not go on with that owner.
func noMoveDue(st api.Status) error {
	g := st.Groups[0]
	i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Name == g.Owner })
	if i < 0 {
		return fmt.Errorf("the owner %s is no member", g.Owner)
	}
	if keptFromBetter.MatchString(g.Why) {
		return nil
	}
	for _, n := range st.Nodes {
		if n.Eligible && n.Priority > st.Nodes[i].Priority && n.Missing <= st.Nodes[i].Missing {
			return fmt.Errorf("%s is about to take over from %s (%s)", n.Name, g.Owner, g.Why)
		}
	}
	return nil
}

func TestHelperDetectsAPendingPreemption(t *testing.T) {
	better := api.Node{Name: "n1", Priority: 150, Eligible: true}
	for _, tc := range []struct {
		name  string
		other api.Node
		why   string
		due   bool
	}{
		{"a better node has just returned", better, "no eligible node is better than n2 with priority 149", true},
		{"nopreempt", better, "n1 has priority 150, higher than 149 of n2, but is configured with nopreempt", false},
		{"equal priority", api.Node{Name: "n1", Priority: 149, Eligible: true}, "", false},
		{"not eligible", api.Node{Name: "n1", Priority: 150}, "", false},
		{"can add fewer addresses", api.Node{Name: "n1", Priority: 150, Eligible: true, Missing: 1}, "", false},
	} {
		err := noMoveDue(api.Status{
			Groups: []api.Group{{Owner: "n2", Why: tc.why}},
			Nodes:  []api.Node{tc.other, {Name: "n2", Priority: 149, Eligible: true}},
		})
		if (err != nil) != tc.due {
			t.Errorf("%s: got %v, want a move to be due: %v", tc.name, err, tc.due)
		}
	}
}
