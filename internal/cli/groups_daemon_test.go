package cli_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// vip returns the i-th virtual address.
func vip(i int) netip.Addr { return host(byte(100 + i)) }

// An instance describes a vrrp_instance for the files of all nodes.
type instance struct {
	name string
	vips []int
	// best has the indexes of the preferred nodes, in order.
	best []int
	// tracks is an interface, or "".
	tracks string
}

// spread returns the instances a, b and so on, which prefer n1, n2 and n3 in turn.
func spread(count int) (all []instance) {
	for i := range count {
		all = append(all, instance{name: string(rune('a' + i)), vips: []int{i}, best: []int{i % 3, (i + 1 + i/3%2) % 3}})
	}
	return all
}

// instances returns the blocks for the node with this index.
func instances(node int, all ...instance) string {
	var b strings.Builder
	for i, in := range all {
		priority := 100
		if rank := slices.Index(in.best, node); rank >= 0 {
			priority = 200 - 20*rank
		}
		fmt.Fprintf(&b, "vrrp_instance %s {\n interface %s\n virtual_router_id %d\n priority %d\n", in.name, dt.Link, 51+i, priority)
		if in.tracks != "" {
			fmt.Fprintf(&b, " track_interface { %s }\n", in.tracks)
		}
		b.WriteString(" virtual_ipaddress {\n")
		for _, v := range in.vips {
			fmt.Fprintf(&b, "  %v/24\n", vip(v))
		}
		b.WriteString(" }\n}\n")
	}
	return b.String()
}

var ownGroups, oneGroup = raftBlock("ownership separate", slowBeat), raftBlock("ownership together", slowBeat)

// startGroups builds a cluster of three, and waits until each instance is on its best node.
func (o operator) startGroups(all ...instance) (n1, n2, n3 *dt.Machine) {
	o.t.Helper()
	m := o.Start(ownGroups+instances(0, all...), ownGroups+instances(1, all...), ownGroups+instances(2, all...))
	o.awaitOwners(3, o.best(all...))
	return m[0], m[1], m[2]
}

// write replaces the files of all nodes.
func (o operator) write(raft string, all ...instance) {
	for i, m := range o.Machines {
		m.WriteConfig(raft + instances(i, all...))
	}
}

// owners has the owner of each group. nil stands for any node.
type owners map[string]*dt.Machine

// best returns each instance's best node, or nil if it prefers none.
func (o operator) best(all ...instance) owners {
	best := anyOwners(all...)
	for _, in := range all {
		if len(in.best) > 0 {
			best[in.name] = o.Machines[in.best[0]]
		}
	}
	return best
}

func anyOwners(all ...instance) owners {
	want := owners{}
	for _, in := range all {
		want[in.name] = nil
	}
	return want
}

// serve tests that a status has exactly these groups and owners, and that each owner answers for its addresses.
func (o operator) serve(want owners) func(api.Status) bool {
	return func(st api.Status) bool {
		for _, g := range st.Groups {
			if m, known := want[g.Name]; !known || m != nil && g.Owner != m.Name {
				return false
			}
			for _, a := range g.Addresses {
				if o.Owner(a.Prefix.Addr()).String() != g.Owner {
					return false
				}
			}
		}
		return len(st.Groups) == len(want)
	}
}

// awaitOwners waits until all running nodes see these owners serve, and this many voters in each group.
func (o operator) awaitOwners(voters int, want owners) {
	o.t.Helper()
	o.awaitStatus(func(st api.Status) bool {
		changing := slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Voters != voters })
		return st.Cluster.Voters == voters && !changing && o.serve(want)(st)
	}, o.running()...)
}

func TestEachInstanceGetsItsOwnOwner(t *testing.T) {
	testutil.Long(t)
	all := spread(3)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(all...)
		best := o.best(all...)
		o.fails(n1, "transfer", 1, "3 groups", "-g", "a, b, c")

		term := n1.Status().Groups[0].Term
		o.run(n2, "transfer -g a n3")
		o.awaitOwners(3, owners{"a": n3, "b": n2, "c": n3})
		o.run(n2, "transfer --group a n1")
		o.awaitOwners(3, best)
		if now := n1.Status().Groups[0].Term; now < term+2 {
			o.t.Errorf("after two moves the term of a is %d, and was %d", now, term)
		}
		time.Sleep(time.Second)
		if out := o.run(n1, "history -g a"); strings.Count(out, "requested with raftvip transfer") != 2 {
			o.t.Errorf("the history of a:\n%s", out)
		}

		n2.Kill()
		o.awaitOwners(3, owners{"a": n1, "b": n3, "c": n3})
		n2.Start()
		o.awaitOwners(3, best)

		o.run(n1, "drain n3")
		o.awaitOwners(3, owners{"a": n1, "b": n2, "c": n1})
		o.run(n1, "undrain n3")
		o.awaitOwners(3, best)

		reload := func(raft string) {
			o.write(raft, all...)
			for _, m := range o.Machines {
				o.run(m, "reload")
			}
		}
		reload(oneGroup)
		o.awaitOwners(3, owners{"default": nil})
		reload(ownGroups)
		o.awaitOwners(3, best)

		o.crash(n1, n2, n3)
		start(n1, n2, n3)
		o.awaitOwners(3, best)
	})
}

func TestDrainInOneGroup(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(instance{name: "a", vips: []int{0}, best: []int{0, 1}}, instance{name: "b", vips: []int{1}, best: []int{0, 1}})
		o.run(n3, "drain -g a n1")
		o.awaitOwners(3, owners{"a": n2, "b": n1})
		o.repeat(n1, "status", 0, "owner of b; drained in a")
		o.fails(n2, "drain -g z", 1, "no group", "a, b")
		o.run(n3, "drain -g a")
		o.fails(n2, "drain -g a", 9, "would silence all addresses of group a")
		o.run(n3, "undrain -g a n1")
		o.awaitOwners(3, owners{"a": n1, "b": n1})
	})
}

func TestMembershipChangesWithSixteenGroups(t *testing.T) {
	testutil.Long(t)
	all := spread(16)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(all...)
		best := o.best(all...)
		n4 := o.Add(ownGroups + instances(3, all...))
		o.join(n4, n1, dt.JoinOptions{})
		o.awaitOwners(4, best)
		o.run(n1, "transfer -g a n4")
		o.run(n1, "transfer -g b n4")
		o.run(n4, "leave")
		o.must(n4.Wait())
		o.awaitOwners(3, best)

		o.run(n1, "drain n3")
		for i := range all {
			o.awaitAnswer(vip(i), n1, n2)
		}
		o.awaitOwners(3, anyOwners(all...))
		o.run(n1, "undrain n3")
		o.awaitOwners(3, best)

		o.crash(n1, n2, n3)
		start(n1, n2, n3)
		o.awaitOwners(3, best)

		o.crash(n3)
		o.repeat(n1, "node remove n3", 0)
		o.awaitOwners(2, anyOwners(all...))
		o.join(n3, n1, dt.JoinOptions{})
		o.awaitOwners(3, best)
	})
}

// Groups come and go, and one name is used again. The node returns into the current groups, but its old disk is refused.
func TestGroupsChangeWhileANodeIsAway(t *testing.T) {
	testutil.Long(t)
	a := instance{name: "a", vips: []int{0}, best: []int{0, 1, 2}}
	b := instance{name: "b", vips: []int{1}, best: []int{2, 1, 0}}
	d := instance{name: "d", vips: []int{2}, best: []int{1, 0, 2}}
	e := instance{name: "e", vips: []int{3}, best: []int{2, 0, 1}}
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(a, b, d)
		o.crash(n3)
		o.must(n3.CopyDir(n3.Dir + ".old"))
		o.awaitOwners(3, owners{"a": n1, "b": n2, "d": n2})
		reload := func(all ...instance) {
			o.write(ownGroups, all...)
			o.run(n1, "reload")
		}
		reload(a, d, e)
		o.awaitOwners(3, owners{"a": n1, "d": n2, "e": n1})
		reload(b, e)
		o.awaitOwners(3, owners{"b": n2, "e": n1})
		reload(a, b, e)
		o.awaitOwners(3, owners{"a": n1, "b": n2, "e": n1})
		n3.Start()
		o.awaitOwners(3, o.best(a, b, e))

		n1.Kill()
		o.awaitOwners(3, owners{"a": n2, "b": n3, "e": n3})
		n1.Start()
		o.awaitOwners(3, o.best(a, b, e))

		o.crash(n3)
		o.must(n3.RestoreDir(n3.Dir + ".old"))
		n3.Start()
		o.awaitFinding(identity.FindingRolledBack, n1, n2, n3)
		o.awaitStatus(o.serve(owners{"a": n1, "b": n2, "e": n1}), n1, n2)
		o.staysOut(n3)
	})
}
