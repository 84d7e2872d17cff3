//go:build sim

package main

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// hiddenFaults move no address, and do their harm at the next failure.
var hiddenFaults = []fault{
	{"slow disk", false, func(w *world, n *node) func() { return n.setDisk(disk{sync: w.upTo(5 * time.Second >> w.r.IntN(4))}) }},
	{"read-only disk", false, func(_ *world, n *node) func() { return n.setDisk(disk{readOnly: true}) }},
	{"hung disk", false, hangDisk},
	{"full disk", false, fillDisk},
	{"log blocked", false, blockLog},
	{"one link cut", false, cutOneLink},
}

// soleFaults are hidden faults that never overlap with another fault.
var soleFaults = []fault{
	{"all disks slow", false, slowDisks},
	{"TCP blocked", false, blockTCP},
	{"directory rolled back", true, rollBack},
}

// selected returns the faults that the flag -only allows.
func selected(lists ...[]fault) []fault {
	return slices.DeleteFunc(slices.Concat(lists...), func(f fault) bool { return !strings.Contains(f.name, *only) })
}

// One of hiddenShare rounds is a hiddenRound.
const hiddenShare = 5

// hiddenRound does one hidden fault, and checks what status makes of it.
func (w *world) hiddenRound(all []fault) {
	n, f := w.nodes[w.r.IntN(len(w.nodes))], all[w.r.IntN(len(all))]
	w.step++
	w.Say("fault %d: %s, %s", w.step, f.name, n.Name)
	n.unfit = f.unfit
	heal := f.inject(w, n)
	w.checkSurvival(n, n.noticedWithin())
	w.Say("healed: %s, %s", f.name, n.Name)
	heal()
	n.unfit = false
}

// Write is the reader of the node's log.
func (n *node) Write(lines []byte) (int, error) {
	if n.logRead != nil {
		<-n.logRead
	}
	if n.witness && bytes.Contains(lines, []byte(`msg="became leader"`)) {
		n.w.witnessElected = true
	}
	return n.w.Write(lines)
}

func blockLog(_ *world, n *node) func() {
	n.logRead = make(chan struct{})
	return func() { close(n.logRead); n.logRead = nil }
}

func faultWithBlockedLog(w *world, n *node) func() {
	read, repair := blockLog(w, n), n.lose("backend")
	return func() { repair(); read() }
}

func cutOneLink(w *world, n *node) func() {
	return n.CutFrom(w.anyBut(n).Machine)
}

// blockTCP leaves a node only its datagrams. It can then keep a lease, but cannot vote or take over.
func blockTCP(w *world, n *node) func() { return w.Net.CutStreams(slices.Concat(n.Directions())...) }

// rollBack restores a snapshot of the node's disk, since which only one group has written. The
// operator heals that by removing the node and installing it again.
func rollBack(w *world, n *node) func() {
	snapshot := n.Dir + ".snapshot"
	synctest.Wait()
	w.must(n.CopyDir(snapshot))
	groups := n.Node().Groups()
	id := groups[w.r.IntN(len(groups))]
	for _, other := range w.nodes {
		if g := other.Node().Group(id); g.Status().Leading {
			// The second entry tells all that the first is committed.
			w.must(errors.Join(g.Barrier(context.Background()), g.Barrier(context.Background())))
		}
	}
	time.Sleep(heartbeat)
	n.Kill()
	w.must(n.Wait())
	w.must(n.RestoreDir(snapshot))
	n.start()
	return func() {
		if n.Node().FencedOut() == nil {
			w.fail("P7: the rollback of %s in group %s was not found", n.Name, id)
		}
		n.Kill()
		w.must(n.Wait())
		w.propose(state.Command{RemoveNode: new(n.Node().Self().NodeID)})
		w.await(settledWithin, w.committed)
		n.InstallPeer(n.witness)
		n.start()
	}
}
