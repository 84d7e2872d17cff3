package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestFailoverDuringARollingUpgrade kills the owner of three voters while their versions are mixed.
// Each time the two survivors run different versions, and each version has to win once.
func TestFailoverDuringARollingUpgrade(t *testing.T) { fromEachRelease(t, failOverBetweenVersions) }

func failOverBetweenVersions(t *testing.T, previous string) {
	c := newCluster(t, setup{nodes: 3})
	for _, n := range c.Nodes {
		n.binary = previous
		smallDisk(t, n)
	}
	foundWith(t, c, "")
	upgrade := func(n *Node) {
		t.Helper()
		n.binary = c.binary
		must(t, n.Start())
		must(t, c.WaitFormed(bounded(t, time.Minute)))
	}
	failOver := func(from, to, drained *Node) {
		t.Helper()
		netlab.MustWait(t, time.Minute, "the move to "+from.Name, func() error {
			_, err := from.Must(t.Context(), "transfer", from.Name)
			return err
		})
		run(t, from, "drain", drained.Name)
		owner(t, c, from)
		must(t, from.Kill())
		get[*Node](t)(c.WaitAgreed(bounded(t, 20*time.Second), to.Name))
		run(t, to, "undrain", drained.Name)
		upgrade(from)
	}
	first, second, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	get[time.Duration](t)(second.Stop())
	upgrade(second)
	failOver(first, second, third)
	failOver(second, third, first)
	get[time.Duration](t)(third.Stop())
	upgrade(third)
	owner(t, c, nil)
}
