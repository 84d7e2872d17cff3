//go:build sim

package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/placement"
)

// A fault is done to a node, which has one at a time.
type fault struct {
	name string
	// unfit: the node is not to own while it lasts.
	unfit bool
	// inject returns what heals it, or nil.
	inject func(*world, *node) (heal func())
}

var faults = []fault{
	{"kill -9", true, func(_ *world, n *node) func() { n.kill(); return n.start }},
	{"SIGTERM", true, func(_ *world, n *node) func() { n.term(); return n.start }},
	{"power loss", true, powerLoss},
	{"power loss in a write", true, powerLossInWrite},
	{"stall", true, stall},
	{"partition", true, (*world).isolate},
	{"mute", true, func(w *world, n *node) func() { out, _ := w.directions(n); return w.net.cut(out...) }},
	{"deaf", true, func(w *world, n *node) func() { _, in := w.directions(n); return w.net.cut(in...) }},
	{"slow links", false, slowLinks},
	{"datagrams blocked", false, badDatagrams(weather{lost: 100})},
	{"datagrams lost, repeated and late", false, badDatagrams(weather{lost: 40, repeated: 30, late: 50})},
	{"connections reset", false, func(w *world, n *node) func() { w.net.reset(n.ip); return nil }},
	{"check in fault", true, func(_ *world, n *node) func() { return n.lose("backend") }},
	{"check with a weight", false, func(_ *world, n *node) func() { n.penalty = uplinkWeight; return n.lose("uplink") }},
	{"check in fault, log blocked", true, faultWithBlockedLog},
	{"drain", true, drain},
	{"priorities", false, func(w *world, _ *node) func() { w.reconfigure(); return nil }},
	{"ownership", false, changeOwnership},
}

func (w *world) directions(n *node) (out, in []direction) {
	if *asPair {
		out, in = []direction{{n.ip, router}}, []direction{{router, n.ip}}
	}
	for _, other := range w.nodes {
		out, in = append(out, direction{n.ip, other.ip}), append(in, direction{other.ip, n.ip})
	}
	return out, in
}

func (w *world) isolate(n *node) func() { return w.net.cut(slices.Concat(w.directions(n))...) }

func (n *node) lose(link string) func() {
	n.tracked.Set(link, false)
	return func() { n.tracked.Set(link, true) }
}

func powerLoss(w *world, n *node) func() {
	plugIn := w.isolate(n)
	n.kill()
	n.kernel.powerOff()
	return func() { plugIn(); n.start() }
}

// powerLossInWrite has the last entry of each group that the node leads reach the last node only,
// which may be a witness, or the node itself.
func powerLossInWrite(w *world, n *node) func() {
	out, _ := w.directions(n)
	defer w.net.cut(out[:len(out)-1]...)()
	for _, seat := range n.seats.All() {
		if g := n.cluster.Group(seat.ID); g != nil {
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Millisecond)
			_ = g.Apply(ctx, state.Command{Note: &state.NoteCommand{}}) // that it is refused or lost does not matter
			cancel()
		}
	}
	return powerLoss(w, n)
}

// stall holds up all that a process sends, receives and asks of its kernel, and lets it through
// late. Unlike under SIGSTOP its timers go on.
func stall(w *world, n *node) func() {
	reconnect := w.isolate(n)
	n.kernel.thawed = make(chan struct{})
	return func() { close(n.kernel.thawed); n.kernel.thawed = nil; reconnect() }
}

func slowLinks(w *world, n *node) func() {
	out, _ := w.directions(n)
	for _, d := range out {
		w.net.delays[d] = w.upTo(heartbeat / 5)
	}
	return func() { clear(w.net.delays) }
}

func drain(w *world, n *node) func() {
	set := func(drained bool) {
		w.propose(state.Command{Drain: &state.DrainCommand{NodeID: n.cluster.Self().NodeID, Drained: drained}})
	}
	set(true)
	return func() { set(false) }
}

func changeOwnership(w *world, n *node) func() {
	w.ownership = map[string]string{"together": "separate", "separate": "together"}[w.ownership]
	w.reconfigure()
	w.propose(state.Command{Configure: &state.Configuration{Instances: placement.InstancesOf(n.file)}})
	return nil
}

// reconfigure draws priorities that never tie, and has all nodes read their files.
func (w *world) reconfigure() {
	ranks := w.r.Perm(len(w.nodes))
	for instance := range vips {
		if w.ownership == "separate" {
			ranks = w.r.Perm(len(w.nodes))
		}
		for i, n := range w.nodes {
			n.priorities[instance] = 100 + 10*ranks[i]
		}
	}
	for _, n := range w.nodes {
		n.reload()
	}
}

// propose has an operator repeat a command, after the earlier ones, until a leader takes it.
func (w *world) propose(c state.Command) {
	if w.proposals = append(w.proposals, c); len(w.proposals) > 1 {
		return
	}
	go func() {
		for len(w.proposals) > 0 {
			if w.refusal = w.apply(w.proposals[0]); w.refusal == nil {
				w.proposals = w.proposals[1:]
			} else {
				time.Sleep(heartbeat)
			}
		}
	}()
}

func (w *world) apply(c state.Command) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, n := range w.nodes {
		if n.kernel.thawed == nil && !n.listener.closed && n.cluster.Group(state.DefaultGroup).Standing().Leading {
			return n.cluster.Apply(ctx, c)
		}
	}
	return errors.New("no leader")
}
