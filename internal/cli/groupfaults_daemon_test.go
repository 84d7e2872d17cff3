package cli_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A fault hits a machine until it is undone.
type fault func(*dt.Machine) (undo func())

func kill(m *dt.Machine) (undo func()) {
	m.Kill()
	return m.Start
}

func (o operator) cutOutgoing(m *dt.Machine) (undo func()) {
	out, _ := m.Directions()
	return o.Net.Cut(out...)
}

func (o operator) cutIncoming(m *dt.Machine) (undo func()) {
	_, in := m.Directions()
	return o.Net.Cut(in...)
}

func TestFaultMovesOnlyTheNodesOwnGroups(t *testing.T) {
	testutil.Long(t)
	all := spread(4)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(all...)
		history := func() []api.Move {
			return append(runJSON[[]api.Move](o, n2, "history -g b"), runJSON[[]api.Move](o, n2, "history -g c")...)
		}
		time.Sleep(time.Second)
		before := len(history())
		for i, hit := range []fault{kill, (*dt.Machine).Isolate, o.cutOutgoing, o.cutIncoming} {
			undo := hit(n1)
			o.awaitAnswer(vip(0), n2, n3)
			o.awaitAnswer(vip(3), n2, n3)
			undo()
			o.awaitOwners(3, o.best(all...))
			if now := history(); len(now) != before {
				o.t.Fatalf("fault %d has moved b or c: %+v", i, now)
			}
		}
	})
}

// The timeout changes in large steps, also at the instant at which the owner of two groups is lost.
func TestHeartbeatChangeWithFourGroups(t *testing.T) {
	testutil.Long(t)
	all := spread(4)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(all...)
		for _, step := range []struct {
			seconds float64
			hit     fault
		}{{0.5, nil}, {3, nil}, {0.4, nil}, {2, nil}, {4, (*dt.Machine).Isolate}, {0.5, (*dt.Machine).Pause}, {2.5, kill}} {
			o.write(raftBlock("ownership separate", fmt.Sprintf("heartbeat_timeout %vs", step.seconds)), all...)
			o.run(n2, "reload")
			if step.hit != nil {
				undo := step.hit(n1)
				o.awaitAnswer(vip(0), n2, n3)
				o.awaitAnswer(vip(3), n2, n3)
				undo()
			}
			o.awaitStatus(func(st api.Status) bool { return st.Cluster.HeartbeatTimeout == step.seconds }, n1, n2, n3)
			o.awaitOwners(3, o.best(all...))
		}
	})
}

// Each reload begins while the leases of the lost owner still run.
func TestOwnershipChangesWhileAnOwnerIsCutOff(t *testing.T) {
	testutil.Long(t)
	all := spread(3)
	operate(t, func(o operator) {
		o.Start(oneGroup+instances(0, all...), oneGroup+instances(1, all...), oneGroup+instances(2, all...))
		change := func(raft string, want owners) {
			time.Sleep(10 * time.Second) // for a preemption
			lost := o.Owner(vip(1))
			o.write(raft, all...)
			heal := lost.Isolate()
			o.forceReload(o.others(lost)[0])
			for i := range all {
				o.awaitAnswer(vip(i), o.others(lost)...)
			}
			heal()
			o.awaitOwners(3, want)
		}
		change(ownGroups, o.best(all...))
		change(oneGroup, owners{"default": nil})
		change(ownGroups, o.best(all...))
	})
}

// In each case n1 leads the default group, n2 owns a and n3 owns b. The address x moves from a to b.
func TestAddressMovesBetweenGroups(t *testing.T) {
	x := vip(2)
	inA := []instance{{name: "a", vips: []int{0, 2}}, {name: "b", vips: []int{1}}}
	inB := []instance{{name: "a", vips: []int{0}}, {name: "b", vips: []int{1, 2}}}
	run := func(name string, test func(o operator, n1, n2, n3 *dt.Machine)) {
		t.Run(name, func(t *testing.T) {
			operate(t, func(o operator) {
				n1, n2, n3 := o.startGroups(inA...)
				o.run(n1, "transfer -g a n2")
				o.run(n1, "transfer -g b n3")
				o.awaitOwners(3, owners{"a": n2, "b": n3})
				o.awaitStatus(func(st api.Status) bool { return st.Cluster.Leader == "n1" }, n1)
				o.write(ownGroups, inB...)
				test(o, n1, n2, n3)
			})
		})
	}
	run("there and back", func(o operator, n1, n2, n3 *dt.Machine) {
		for range 3 {
			o.write(ownGroups, inB...)
			o.run(n1, "reload")
			o.AwaitOwner(x, n3)
			o.write(ownGroups, inA...)
			o.run(n1, "reload")
			o.AwaitOwner(x, n2)
		}
		o.awaitOwners(3, owners{"a": n2, "b": n3})
	})
	if testing.Short() {
		return
	}
	run("the old owner is cut off", func(o operator, n1, n2, n3 *dt.Machine) {
		heal := n2.Isolate()
		o.run(n1, "reload")
		o.AwaitOwner(x, n3)
		heal()
		o.awaitOwners(3, owners{"a": nil, "b": n3})
	})
	run("the old owner keeps its lease and misses the change", func(o operator, n1, n2, _ *dt.Machine) {
		heal := n2.CutFrom(n1)
		o.run(n1, "reload")
		time.Sleep(5 * time.Second)
		o.awaitAnswer(x, o.Machines...)
		if o.Owner(x) == n2 {
			o.awaitStatus(warns(x.String()+": moving to group b, but group a has not released it yet"), n1)
		}
		heal()
		o.awaitOwners(3, anyOwners(inB...))
		o.AwaitOwner(x, o.Owner(vip(1)))
	})
	run("a later owner has missed the change", func(o operator, n1, n2, n3 *dt.Machine) {
		o.run(n1, "transfer -g a n3")
		o.run(n1, "transfer -g b n1")
		heal := n2.CutFrom(n1)
		o.run(n1, "reload")
		o.AwaitOwner(x, n1)
		o.repeat(n3, "transfer -g a n2", 0)
		o.AwaitOwner(vip(0), n2)
		time.Sleep(5 * time.Second)
		o.AwaitOwner(x, n1)
		heal()
		o.awaitOwners(3, owners{"a": nil, "b": n1})
	})
}

// The second best node could not win an election. It refuses a transfer, and a drain goes to the third.
func TestTransferTargetWithoutAQuorumRefuses(t *testing.T) {
	testutil.Long(t)
	a := instance{name: "a", vips: []int{0}, best: []int{0, 1, 2}}
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(a)
		n4 := o.Add(ownGroups + instances(3, a))
		o.join(n4, n1, dt.JoinOptions{})
		o.awaitOwners(4, owners{"a": n1})
		n2.CutFrom(n3)
		n2.CutFrom(n4)
		o.fails(n1, "transfer -g a n2", 1, "n2: cannot take over: it could not ask for votes")
		o.AwaitOwner(dt.VIP, n1)
		o.run(n1, "drain")
		o.AwaitOwner(dt.VIP, n3)
	})
}

// Addresses change groups, and groups come and go, while random faults overlap.
func TestGroupChangesUnderFaultsKeepOneOwner(t *testing.T) {
	testutil.Long(t)
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			operate(t, func(o operator) { o.changeGroupsUnderFaults(rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func (o operator) changeGroupsUnderFaults(r *rand.Rand) {
	all := dealAddresses(r)
	o.startGroups(all...)
	peer := func(m *dt.Machine) *dt.Machine { return o.others(m)[r.IntN(2)] }
	faults := []fault{
		kill, (*dt.Machine).Isolate,
		func(m *dt.Machine) func() { return m.CutFrom(peer(m)) },
		func(m *dt.Machine) func() { return o.Net.Cut(dt.Direction{From: m.IP, To: peer(m).IP}) },
	}
	for range 6 {
		var undos []func()
		for _, victim := range r.Perm(3)[:1+r.IntN(2)] {
			undos = append(undos, faults[r.IntN(len(faults))](o.Machines[victim]))
			all = dealAddresses(r)
			o.write(ownGroups, all...)
			try(o.running()[0], "reload --force") // fails on the wrong side of a cut
			time.Sleep(time.Duration(r.IntN(2400)) * time.Millisecond)
		}
		for _, undo := range undos {
			undo()
		}
	}
	o.forceReload(o.Machines[0])
	o.awaitOwners(3, anyOwners(all...))
	for i := range 4 {
		o.awaitAnswer(vip(i), o.Machines...)
	}
}

// dealAddresses deals four addresses to at most four instances.
func dealAddresses(r *rand.Rand) []instance {
	all := spread(4)
	for i := range all {
		all[i].vips = nil
	}
	for v := range 4 {
		in := &all[r.IntN(4)]
		in.vips = append(in.vips, v)
	}
	return slices.DeleteFunc(all, func(in instance) bool { return len(in.vips) == 0 })
}
