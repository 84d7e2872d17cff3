package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// groupVIPs are the addresses of the instances that separateFile makes.
var groupVIPs = []netip.Addr{vip4, netip.MustParseAddr("10.99.0.101"), netip.MustParseAddr("10.99.0.102"), netip.MustParseAddr("10.99.0.103")}

// separateFile is a node's file: instances a, b, c and so on with an address each, and a
// priority of the node for each.
func separateFile(ownership string, priorities ...int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "raft {\n    ownership %s\n}\n", ownership)
	for i, p := range priorities {
		fmt.Fprintf(&b, "vrrp_instance %c {\n    interface eth0\n    virtual_router_id %d\n    priority %d\n    virtual_ipaddress {\n        %v/24\n    }\n}\n",
			'a'+i, 51+i, p, groupVIPs[i])
	}
	return b.String()
}

// TestEachInstanceGetsItsOwnOwner: each instance has an owner of its own, the best node for it; an
// owner that dies gives away its own only; together and back move nothing at the moment of
// change.
func TestEachInstanceGetsItsOwnOwner(t *testing.T) {
	c := newCluster(t, setup{nodes: 3, vips: groupVIPs[:3]})
	ctx := bounded(t, 150*time.Second)
	write := func(ownership string, best ...int) {
		t.Helper()
		for k, n := range c.Nodes {
			var priorities []int
			for _, b := range best {
				priorities = append(priorities, 100+50*btoi(b == k)+10*btoi((b+1)%3 == k))
			}
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", separateFile(ownership, priorities...)))
		}
	}
	write("separate", 0, 1, 2)
	must(t, c.Begin(ctx))
	best := map[string]string{"a": c.Nodes[0].Name, "b": c.Nodes[1].Name, "c": c.Nodes[2].Name}
	owners := get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))
	for i, name := range []string{"a", "b", "c"} {
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, groupVIPs[i], owners[name].Host))
	}
	fails(t, c.Nodes[0], 1, []string{"3 groups", "-g", "a, b, c"}, "transfer")

	term := func(name string) uint64 {
		for _, g := range status(t, c.Nodes[0]).Groups {
			if g.Name == name {
				return g.Term
			}
		}
		return 0
	}
	// A group moves alone, and stays where it was moved.
	before := term("a")
	run(t, c.Nodes[1], "transfer", "-g", "a", c.Nodes[2].Name)
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, map[string]string{"a": c.Nodes[2].Name, "b": best["b"], "c": best["c"]}))
	run(t, c.Nodes[1], "transfer", "--group", "a", c.Nodes[0].Name)
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))
	if now := term("a"); now < before+2 {
		t.Errorf("a has had two owners since, and its term is %d, which was %d", now, before)
	}
	if out := run(t, c.Nodes[0], "history", "-g", "a"); strings.Count(out, "requested with raftvip transfer") != 2 {
		t.Errorf("history of a:\n%s", out)
	}

	// An owner dies: what it had goes to the second best, the rest stays.
	dead := owners["b"]
	must(t, dead.Kill())
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, map[string]string{"a": best["a"], "b": c.Nodes[2].Name, "c": best["c"]}))
	get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, groupVIPs[1], c.Nodes[2].Host))
	must(t, dead.Start())
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))

	// drain empties a node of all its groups.
	run(t, c.Nodes[0], "drain", c.Nodes[2].Name)
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, map[string]string{"a": best["a"], "b": best["b"], "c": c.Nodes[0].Name}))
	run(t, c.Nodes[0], "undrain", c.Nodes[2].Name)
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))

	// Together, and separate again, on the running cluster.
	client := get[*netlab.Client](t)(c.Lab.Client(0).StartClient(netlab.ClientOptions{VIP: groupVIPs[0]}))
	write("together", 0, 1, 2)
	for _, n := range c.Nodes {
		run(t, n, "reload")
	}
	one := get[*Node](t)(c.WaitAgreed(ctx, "", noMoveDue))
	for _, vip := range groupVIPs[:3] {
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, vip, one.Host))
	}
	write("separate", 0, 1, 2)
	for _, n := range c.Nodes {
		run(t, n, "reload")
	}
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))
	for i, name := range []string{"a", "b", "c"} {
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, groupVIPs[i], c.Node(best[name]).Host))
	}
	if _, ok := client.Answering(); !ok {
		t.Error("the client is not answered any more")
	}

	// All at once.
	for _, n := range c.Nodes {
		must(t, n.Kill())
	}
	for _, n := range c.Nodes {
		must(t, n.Start())
	}
	get[map[string]*Node](t)(c.WaitOwners(ctx, 3, best))
}

// TestProblemOfOneGroupShowsOnEveryNode: a copy of one group's address that answers on a standby is in the status
// of every node, whichever groups it leads.
func TestProblemOfOneGroupShowsOnEveryNode(t *testing.T) {
	c := newCluster(t, setup{nodes: 3, unjudged: true})
	for i, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", separateFile("separate", 100+50*btoi(i == 0), 100+50*btoi(i == 1))))
	}
	must(t, c.Begin(bounded(t, time.Minute)))
	get[map[string]*Node](t)(c.WaitOwners(bounded(t, time.Minute), 3, map[string]string{"a": c.Nodes[0].Name, "b": c.Nodes[1].Name}))
	for _, link := range []string{"lo", "eth0"} { // the guard leaves alone what is on two links
		exec1(t, c.Nodes[2].Host, "ip", "address", "add", groupVIPs[1].String()+"/32", "dev", link)
	}
	stray := func(tr api.Trouble) bool {
		return tr.Kind == api.TroubleStray && tr.Node == c.Nodes[2].Name && tr.Address == groupVIPs[1]
	}
	for _, n := range c.Nodes {
		netlab.MustWait(t, 30*time.Second, n.Name+" to tell of the copy", func() error {
			st, err := n.Status(t.Context())
			if err == nil && !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return slices.ContainsFunc(g.Troubles, stray) }) {
				err = fmt.Errorf("%+v", st.Groups)
			}
			return err
		})
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// TestActiveActiveExampleHasTwoOwners: two balancers with the example of two addresses, each the owner of one, and a
// witness.
func TestActiveActiveExampleHasTwoOwners(t *testing.T) {
	vips := []netip.Addr{netip.MustParseAddr("10.99.0.60"), netip.MustParseAddr("10.99.0.61")}
	c := newCluster(t, setup{nodes: 3, names: []string{"lb1", "lb2", "tie"}, vips: vips})
	ctx := bounded(t, 90*time.Second)
	lb1, lb2, tie := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	must(t, tie.GiveTo(65534))
	file := get[[]byte](t)(os.ReadFile(examples + "nginx-active-active.conf"))
	for _, n := range []*Node{lb1, lb2} {
		n.OwnPIDs = true
		pretend(t, n, "nginx")
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", string(file)+"raft {\n    ownership separate\n}\n"))
	}
	r := get[Result](t)(lb1.Must(ctx, "init", "--name", "lb1"))
	ticket := get[Ticket](t)(TicketFrom(r.Stdout))
	must(t, lb1.Start())
	must(t, lb1.WaitServing(ctx))
	must(t, lb2.Join(ctx, ticket))
	must(t, lb2.Start())
	must(t, tie.Join(ctx, ticket, "--witness"))
	must(t, tie.Start())
	owned := func(a, b *Node) {
		t.Helper()
		get[map[string]*Node](t)(c.WaitOwners(ctx, 3, map[string]string{"VI_A": a.Name, "VI_B": b.Name}))
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, vips[0], a.Host))
		get[*netlab.Host](t)(c.Lab.WaitOwner(ctx, vips[1], b.Host))
	}
	owned(lb1, lb2)
	must(t, lb1.Kill())
	owned(lb2, lb2)
	must(t, lb1.Start())
	owned(lb1, lb2)
	must(t, tie.Kill())
	owned(lb1, lb2)
}
