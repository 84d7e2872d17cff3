//go:build sim

package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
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
	{"kill -9", true, func(_ *world, n *node) func() { n.Kill(); return n.start }},
	{"SIGTERM", true, func(_ *world, n *node) func() { n.Terminate(); return n.start }},
	{"power loss", true, powerLoss},
	{"power loss in a write", true, powerLossInWrite},
	{"stall", true, func(_ *world, n *node) func() { return n.Stall() }},
	{"partition", true, func(_ *world, n *node) func() { return n.Isolate() }},
	{"mute", true, func(w *world, n *node) func() { out, _ := n.Directions(); return w.Net.Cut(out...) }},
	{"deaf", true, func(w *world, n *node) func() { _, in := n.Directions(); return w.Net.Cut(in...) }},
	{"slow links", false, slowLinks},
	{"datagrams blocked", false, badDatagrams(daemontest.Weather{Lost: 100})},
	{"datagrams lost, repeated and late", false, badDatagrams(daemontest.Weather{Lost: 40, Repeated: 30, Late: 50})},
	{"connections reset", false, func(w *world, n *node) func() { w.Net.Reset(n.IP); return nil }},
	{"check in fault", true, func(_ *world, n *node) func() { return n.lose("backend") }},
	{"check with a weight", false, func(_ *world, n *node) func() { n.penalty = uplinkWeight; return n.lose("uplink") }},
	{"check in fault, log blocked", true, faultWithBlockedLog},
	{"drain", true, drain},
	{"priorities", false, func(w *world, _ *node) func() { w.reconfigure(); return nil }},
	{"ownership", false, changeOwnership},
}

// fairWeather prevails without a fault, so that every other fault meets some bad datagrams.
var fairWeather = daemontest.Weather{Lost: 2, Repeated: 2, Late: 2}

// badDatagrams returns a fault of the datagrams that a node sends, receives, or both.
func badDatagrams(bad daemontest.Weather) func(*world, *node) func() {
	return func(w *world, n *node) func() {
		out, in := n.Directions()
		return w.Net.SetWeather(bad, [][]daemontest.Direction{out, in, slices.Concat(out, in)}[w.r.IntN(3)]...)
	}
}

func (n *node) lose(link string) func() {
	n.Tracked.Set(link, false)
	return func() { n.Tracked.Set(link, true) }
}

func powerLoss(_ *world, n *node) func() {
	boot := n.PowerOff()
	return func() { n.loaded = n.file(); boot() }
}

// powerLossInWrite has the last entry of each group that the node leads reach the last node only,
// which may be a witness, or the node itself.
func powerLossInWrite(w *world, n *node) func() {
	out, _ := n.Directions()
	last := w.nodes[len(w.nodes)-1].IP
	defer w.Net.Cut(slices.DeleteFunc(out, func(d daemontest.Direction) bool { return d.To == last })...)()
	n.beginWrites()
	return powerLoss(w, n)
}

func slowLinks(w *world, n *node) func() {
	out, _ := n.Directions()
	for _, d := range out {
		w.Net.Delay(d, w.upTo(heartbeat/5))
	}
	return func() {
		for _, d := range out {
			w.Net.Delay(d, 0)
		}
	}
}

func drain(w *world, n *node) func() {
	set := func(drained bool) {
		w.propose(state.Command{Drain: &state.DrainCommand{NodeID: n.Node().Self().NodeID, Drained: drained}})
	}
	set(true)
	return func() { set(false) }
}

func changeOwnership(w *world, n *node) func() {
	w.ownership = map[string]string{"together": "separate", "separate": "together"}[w.ownership]
	w.reconfigure()
	w.propose(state.Command{Configure: &state.Configuration{Instances: n.instances()}})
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
		if !n.Stalled() && n.Running() && n.Node().Group(state.DefaultGroup).Status().Leading {
			return n.Node().Apply(ctx, c)
		}
	}
	return errors.New("no leader")
}
