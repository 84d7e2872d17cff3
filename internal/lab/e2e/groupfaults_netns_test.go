package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A groupInstance is an instance with an ownership group of its own.
type groupInstance struct {
	name string
	vips []netip.Addr
	// best are the indexes of the nodes that are to own it, in order.
	best []int
	// checked: each node has a check of it.
	checked bool
}

// check is the file that a node's check of an instance looks for: the check fails once it
// is there.
func (in groupInstance) check(n *Node) string { return filepath.Join(n.Dir, in.name+".bad") }

// separate writes the files of all nodes: these instances, and further lines of the raft
// section.
func (c *Cluster) separate(raft string, ins ...groupInstance) error {
	for k, n := range c.Nodes {
		var b strings.Builder
		fmt.Fprintf(&b, "global_defs {\n    script_user root\n}\nraft {\n    ownership separate\n    %s\n}\n", raft)
		for i, in := range ins {
			priority := 100
			for rank, best := range in.best {
				if best == k {
					priority = 200 - 20*rank
				}
			}
			track := ""
			if in.checked {
				fmt.Fprintf(&b, "vrrp_script chk_%s {\n    script \"/usr/bin/test ! -e %s\"\n    interval 1\n    fall 1\n    rise 1\n}\n", in.name, in.check(n))
				track = "    track_script {\n        chk_" + in.name + "\n    }\n"
			}
			fmt.Fprintf(&b, "vrrp_instance %s {\n    interface eth0\n    virtual_router_id %d\n    priority %d\n%s    virtual_ipaddress {\n", in.name, 51+i, priority, track)
			for _, a := range in.vips {
				fmt.Fprintf(&b, "        %v/24\n", a)
			}
			b.WriteString("    }\n}\n")
		}
		path, err := n.WriteFile("raftvip.conf", b.String())
		if err != nil {
			return err
		}
		n.Config = path
	}
	return nil
}

// answers waits until one of these nodes, and no other, answers for the address.
func answers(t *testing.T, c *Cluster, a netip.Addr, some ...*Node) {
	t.Helper()
	var hosts []*netlab.Host
	for _, n := range some {
		hosts = append(hosts, n.Host)
	}
	_, err := c.Lab.WaitOwner(bounded(t, 40*time.Second), a, hosts...)
	must(t, err)
}

// ownersNow waits until all running nodes agree on the owners of these groups.
func ownersNow(t *testing.T, c *Cluster, want map[string]string) map[string]*Node {
	t.Helper()
	return get[map[string]*Node](t)(c.WaitOwners(bounded(t, 40*time.Second), len(c.Nodes), want))
}

// place moves a group to a node, unless it is there.
func place(t *testing.T, c *Cluster, group string, to *Node) {
	t.Helper()
	netlab.MustWait(t, 20*time.Second, group+" on "+to.Name, func() error {
		r, err := to.Run(t.Context(), "transfer", "-g", group, to.Name)
		if err == nil && r.Code != 0 && !strings.Contains(r.Stderr, "leads already") && !strings.Contains(r.Stderr, "is already the owner") {
			err = errors.New(r.String())
		}
		return err
	})
}

// parts of a test in which an address moves from a to b.
type parts struct {
	c *Cluster
	// x is the address that moves; a and b have one each that stays.
	x, a, b netip.Addr
	// leader leads the default group, from owns a and to owns b.
	leader, from, to *Node
}

// inB has x in b, or in a, in the files of all nodes.
func (p *parts) inB(t *testing.T, raft string, b bool) {
	t.Helper()
	lists := [][]netip.Addr{{p.a}, {p.b}}
	lists[btoi(b)] = append(lists[btoi(b)], p.x)
	must(t, p.c.separate(raft, groupInstance{name: "a", vips: lists[0]}, groupInstance{name: "b", vips: lists[1]}))
}

const slowHeartbeat = "heartbeat_timeout 2s"

// apart has the default group led by one node, and a and b owned by others.
func (p *parts) apart(t *testing.T) {
	t.Helper()
	both := map[string]string{"a": "", "b": ""}
	ownersNow(t, p.c, both)
	netlab.MustWait(t, 20*time.Second, "a leader of the default group", func() error {
		if p.leader = p.c.Node(status(t, p.c.Nodes[0]).Cluster.Leader); p.leader == nil {
			return errors.New("there is none")
		}
		return nil
	})
	rest := p.c.Others(p.leader)
	p.from, p.to = rest[0], rest[1]
	place(t, p.c, "a", p.from)
	place(t, p.c, "b", p.to)
	ownersNow(t, p.c, map[string]string{"a": p.from.Name, "b": p.to.Name})
	if now := status(t, p.c.Nodes[0]).Cluster.Leader; now != p.leader.Name {
		t.Fatalf("%s led the default group, and now %s does", p.leader.Name, now)
	}
}

// TestAddressMovesBetweenGroups: an address changes its group while the owners are well, and then while the old owner is frozen.
func TestAddressMovesBetweenGroups(t *testing.T) {
	c := newCluster(t, setup{nodes: 3, vips: groupVIPs[:3]})
	p := &parts{c: c, a: groupVIPs[0], b: groupVIPs[1], x: groupVIPs[2]}
	p.inB(t, slowHeartbeat, false)
	must(t, c.Begin(bounded(t, 60*time.Second)))
	p.apart(t)
	answers(t, c, p.x, p.from)
	moveTo := func(n *Node) {
		t.Helper()
		p.inB(t, slowHeartbeat, n == p.to)
		run(t, p.leader, "reload")
		answers(t, c, p.x, n)
	}
	moveTo(p.to)
	moveTo(p.from)
	must(t, p.from.Daemon().Stop())
	moveTo(p.to)
	must(t, p.from.Daemon().Cont())
	ownersNow(t, c, map[string]string{"a": "", "b": p.to.Name})
	answers(t, c, p.x, p.to)
}

// movesOf are the entries of a group's history, as this node has it.
func movesOf(ctx context.Context, n *Node, group string) ([]api.Move, error) {
	var moves []api.Move
	err := n.JSON(ctx, &moves, "history", "-g", group)
	return moves, err
}

// TestFaultMovesOnlyTheNodesOwnGroups: a freeze, a cut of the peers' network and a failed script move no other group.
func TestFaultMovesOnlyTheNodesOwnGroups(t *testing.T) {
	ins := []groupInstance{
		{name: "a", checked: true, vips: groupVIPs[:1], best: []int{0, 1, 2}},
		{name: "b", checked: true, vips: groupVIPs[1:2], best: []int{1, 2, 0}},
		{name: "c", checked: true, vips: groupVIPs[2:3], best: []int{2, 0, 1}},
		{name: "d", checked: true, vips: groupVIPs[3:4], best: []int{0, 2, 1}},
	}
	c := newCluster(t, setup{nodes: 3, vips: groupVIPs, peerNetwork: true})
	must(t, c.separate(slowHeartbeat, ins...))
	for _, n := range c.Nodes {
		n.RunArgs = nil
		text := string(get[[]byte](t)(os.ReadFile(n.Config)))
		text = strings.Replace(text, "ownership separate", fmt.Sprintf("ownership separate\n    listen %v:7355\n    advertise %[1]v:7355", n.Host.Addr4(netlab.Peer)), 1)
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", text))
	}
	must(t, c.Begin(bounded(t, 60*time.Second)))
	n0, n1, n2 := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	usual := map[string]string{"a": n0.Name, "b": n1.Name, "c": n2.Name, "d": n0.Name}
	ownersNow(t, c, usual)
	cut := func() error {
		return c.Lab.Split([]*netlab.Host{n0.Host}, []*netlab.Host{n1.Host, n2.Host}, netlab.Peer)
	}
	for _, f := range []struct {
		name     string
		do, undo func() error
	}{{"freeze", n0.Daemon().Stop, n0.Daemon().Cont}, {"cut-peers", cut, c.Lab.Heal}} {
		b, d := get[[]api.Move](t)(movesOf(t.Context(), n1, "b")), get[[]api.Move](t)(movesOf(t.Context(), n1, "c"))
		must(t, f.do())
		// A take that a busy machine holds up is given to the third node.
		answers(t, c, groupVIPs[0], n1, n2)
		answers(t, c, groupVIPs[3], n1, n2)
		must(t, f.undo())
		ownersNow(t, c, usual)
		for i, a := range groupVIPs {
			answers(t, c, a, c.Node(usual[ins[i].name]))
		}
		for group, before := range map[string][]api.Move{"b": b, "c": d} {
			if now := get[[]api.Move](t)(movesOf(t.Context(), n1, group)); len(now) != len(before) {
				t.Errorf("%s moved group %s: %+v", f.name, group, now[len(before):])
			}
		}
	}
	// A check that fails moves its group alone.
	counts := map[string]int{}
	for _, in := range ins {
		counts[in.name] = len(get[[]api.Move](t)(movesOf(t.Context(), n1, in.name)))
	}
	must(t, os.WriteFile(ins[0].check(n0), nil, 0o600))
	ownersNow(t, c, map[string]string{"a": n1.Name, "b": n1.Name, "c": n2.Name, "d": n0.Name})
	moves := get[[]api.Move](t)(movesOf(t.Context(), n1, "a"))
	if m := moves[len(moves)-1]; !strings.Contains(m.Reason, "chk_a") {
		t.Errorf("history of a does not name the check: %+v", m)
	}
	must(t, os.Remove(ins[0].check(n0)))
	ownersNow(t, c, usual)
	for _, group := range []string{"b", "c", "d"} {
		if now := get[[]api.Move](t)(movesOf(t.Context(), n1, group)); len(now) != counts[group] {
			t.Errorf("the check of a moved group %s: %+v", group, now[counts[group]:])
		}
	}
}
