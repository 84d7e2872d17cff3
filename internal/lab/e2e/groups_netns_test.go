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
