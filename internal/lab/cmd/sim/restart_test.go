//go:build sim

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
)

// restartShare is the number of faults for each restart in place.
const restartShare = 10

// restartRound restarts an owner as systemd does. Another fault falls before, between or after its two processes.
// The round demands only safety, and that the nodes settle afterwards.
func (w *world) restartRound() {
	n := w.owner(vips[w.r.IntN(len(vips))])
	w.step++
	w.Say("fault %d: %s, %s", w.step, restartInPlace, n.Name)
	exited, restarted, startTakes := make(chan struct{}), make(chan struct{}), w.upTo(2*inplace.Timeout>>w.r.IntN(6))
	n.BeginRestart()
	go func() {
		defer close(restarted)
		if n.AwaitExit() {
			w.carried++
		}
		close(exited)
		time.Sleep(startTakes)
		n.start()
	}()
	if w.r.IntN(2) == 0 { // the preparation can take seconds
		<-exited
	}
	time.Sleep(w.upTo(inplace.Timeout >> w.r.IntN(8)))
	victim, kinds := w.anyBut(n), []string{"kill -9", "SIGTERM", "power loss", "check in fault"}
	if w.r.IntN(2) == 0 && !*asRouted { // a split of a routed pair has two owners
		victim, kinds = w.nodes[w.r.IntN(len(w.nodes))], []string{"partition", "mute", "deaf", "slow links", "connections reset", "check in fault"}
	}
	_, heal := w.begin(victim, slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !slices.Contains(kinds, f.name) }))
	time.Sleep(w.upTo(2 * inplace.Timeout >> w.r.IntN(4)))
	heal()
	<-restarted
	w.await(2*settledWithin, w.timeoutIsBack)
}

func (w *world) timeoutIsBack() error {
	for _, n := range w.nodes {
		if h := n.Node().State().Heartbeat; h.Promise() >= inplace.Timeout {
			return fmt.Errorf("%s still has the timeout %+v", n.Name, h)
		}
	}
	return nil
}
