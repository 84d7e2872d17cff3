package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestOwnershipChangesWhileAnOwnerIsFrozen: instances get owners of their own, and one owner
// together again, while the owner of some is frozen.
func TestOwnershipChangesWhileAnOwnerIsFrozen(t *testing.T) {
	c := newCluster(t, setup{nodes: 3, vips: groupVIPs[:3]})
	write := func(ownership string) {
		t.Helper()
		for k, n := range c.Nodes {
			text := separateFile(ownership+"\n    "+slowHeartbeat, 100+50*btoi(k == 0), 100+50*btoi(k == 1), 100+50*btoi(k == 2))
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", text))
		}
	}
	// while has a reload done on another node than the one that is lost, beginning while
	// its leases run, and gives it back when all addresses are answered for by others.
	while := func(lost *Node, ownership string) {
		t.Helper()
		rest := c.Others(lost)
		write(ownership)
		must(t, lost.Daemon().Stop())
		netlab.MustWait(t, 30*time.Second, "reload", func() error {
			_, err := rest[0].Must(t.Context(), "reload", "--force")
			return err
		})
		for _, a := range groupVIPs[:3] {
			answers(t, c, a, rest...)
		}
		must(t, lost.Daemon().Cont())
	}
	write("together")
	must(t, c.Found(bounded(t, 60*time.Second)))
	o := get[*Node](t)(c.WaitAgreed(bounded(t, 40*time.Second), "", noMoveDue))
	answers(t, c, groupVIPs[2], o)
	while(o, "separate")
	best := map[string]string{"a": c.Nodes[0].Name, "b": c.Nodes[1].Name, "c": c.Nodes[2].Name}
	ownersNow(t, c, best)
	while(c.Nodes[1], "together")
	o = get[*Node](t)(c.WaitAgreed(bounded(t, 40*time.Second), "", noMoveDue))
	for _, a := range groupVIPs[:3] {
		answers(t, c, a, o)
	}
}
