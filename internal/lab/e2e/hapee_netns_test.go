package e2e

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The addresses of the examples.
var hapeeVIPs = []netip.Addr{netip.MustParseAddr("10.99.0.50"), netip.MustParseAddr("10.99.0.51")}

const examples = "../../../deploy/examples/"

// hapee is a pair of load balancers with the files of the HAProxy guide, as they
// are shipped, and a third node without a file.
type hapee struct {
	*Cluster
	lb1, lb2, third *Node
	balancer        *netlab.Proc // on lb1
}

func newHapee(t *testing.T) *hapee {
	t.Helper()
	c := newCluster(t, setup{nodes: 3, names: []string{"lb1", "lb2", "third"}, vips: hapeeVIPs})
	h := &hapee{Cluster: c, lb1: c.Nodes[0], lb2: c.Nodes[1], third: c.Nodes[2]}
	for _, n := range []*Node{h.lb1, h.lb2} {
		n.OwnPIDs = true // "pkill -0 hapee-lb" must not find that of the other node
		n.Config = get[string](t)(filepath.Abs(examples + "hapee-" + n.Name + ".cfg"))
		pretend(t, n, "sshd")
		if p := pretend(t, n, "hapee-lb"); n == h.lb1 {
			h.balancer = p
		}
	}
	// The third one votes and has no file; it is not to own the balancers' addresses.
	r, err := h.lb1.Must(t.Context(), "init", "--name", "lb1")
	must(t, err)
	ticket := get[Ticket](t)(TicketFrom(r.Stdout))
	must(t, h.lb1.Start())
	must(t, h.lb1.WaitServing(t.Context()))
	must(t, h.lb2.Join(bounded(t, 30*time.Second), ticket))
	must(t, h.lb2.Start())
	must(t, h.third.Join(bounded(t, 30*time.Second), ticket, "--witness"))
	must(t, h.third.Start())
	must(t, h.WaitFormed(bounded(t, 30*time.Second)))
	return h
}

// pretend runs a program of this name on the node.
func pretend(t *testing.T, n *Node, name string) *netlab.Proc {
	t.Helper()
	dir := filepath.Join(n.Dir, "bin")
	must(t, os.MkdirAll(dir, 0o755))
	path := filepath.Join(dir, name)
	if err := os.Symlink("/bin/sleep", path); err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
	return get[*netlab.Proc](t)(n.Host.Start(netlab.Cmd{Args: []string{path, "infinity"}, OwnPIDs: true}))
}

// stopBalancer ends hapee-lb on lb1.
func (h *hapee) stopBalancer(t *testing.T) {
	t.Helper()
	must(t, h.balancer.Kill())
	if _, err := h.balancer.Wait(5 * time.Second); errors.Is(err, netlab.ErrStillRunning) {
		t.Fatal(err)
	}
}

// on waits until all nodes agree that this one owns, with these priorities, and
// both addresses are there only.
func (h *hapee) on(t *testing.T, n *Node, lb1, lb2 string) {
	t.Helper()
	_, err := h.WaitAgreed(bounded(t, 30*time.Second), n.Name, arithmetic("lb1", lb1), arithmetic("lb2", lb2))
	must(t, err)
	for _, a := range hapeeVIPs {
		must(t, h.WaitHeldBy(bounded(t, 10*time.Second), n, a))
	}
}

// TestHapeeTrackedProcessMovesTheAddress: hapee-lb disappears from lb1 and comes back.
func TestHapeeTrackedProcessMovesTheAddress(t *testing.T) {
	h := newHapee(t)
	const lb1, lb2 = "107 = 101 + 6 chk_lb", "106 = 100 + 6 chk_lb"
	h.on(t, h.lb1, lb1, lb2)
	if r, err := h.third.Run(t.Context(), "status", "--verbose"); err != nil || !strings.Contains(r.Stdout, lb1) || !strings.Contains(r.Stdout, lb2) {
		t.Errorf("the arithmetic is not in the status of the third node: %v %v", r, err)
	}
	if out := exec1(t, h.lb1.Host, "ip", "-o", "-4", "address", "show", "label", "eth0:vip"); !strings.Contains(out, "inet 10.99.0.51/") {
		t.Errorf("addresses on lb1:\n%s", out)
	}
	h.stopBalancer(t)
	h.on(t, h.lb2, "101 (chk_lb is failing, would add 6)", lb2)
	m := lastMove(t, h.Cluster, h.lb2)
	if m.From != "lb1" || !strings.Contains(m.Reason, "lb2 has priority 106, higher than 101 of lb1") {
		t.Errorf("history: %+v", m)
	}
	h.balancer = pretend(t, h.lb1, "hapee-lb")
	h.on(t, h.lb1, lb1, lb2)
	if m := lastMove(t, h.Cluster, h.lb1); !strings.Contains(m.Reason, "lb1 has priority 107, higher than 106 of lb2") {
		t.Errorf("history: %+v", m)
	}
}
