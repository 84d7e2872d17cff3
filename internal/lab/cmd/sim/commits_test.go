//go:build sim

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

// commits judges the logs of a pair, in which one node can commit alone.
type commits struct {
	// acknowledged is the newest version of each group that a writer was told is committed.
	acknowledged map[string]uint64
	// states holds the first state that any node had at a version.
	states map[groupVersion]*state.State
	count  int
}

type groupVersion struct {
	group   string
	version uint64
}

// write has every node write to each group that it believes to lead. It does not wait.
func (w *world) write() {
	for _, n := range w.nodes {
		for _, id := range n.Node().Groups() {
			if g := n.Node().Group(id); g != nil && n.Running() {
				w.compareState(n, g)
				go w.commit(n, g)
			}
		}
	}
}

func (w *world) commit(n *node, g *group.Group) {
	if !g.Status().Leading { // blocks on a stalled node
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	acknowledged := w.commits.acknowledged[g.Name()]
	// A new leader does not wait until the notes in its log are applied.
	if g.State().Version < acknowledged && g.Barrier(ctx) != nil {
		return
	}
	had := g.State().Version
	if g.Apply(ctx, state.Command{Note: &state.NoteCommand{Group: g.Name(), To: n.Name, Note: fmt.Sprint(w.step)}}) != nil {
		return // nothing was promised
	}
	if had < acknowledged {
		w.fail("P4: %s has committed in %s on top of version %d, although %d was acknowledged", n.Name, g.Name(), had, acknowledged)
	}
	w.commits.count++
	w.commits.acknowledged[g.Name()] = max(w.commits.acknowledged[g.Name()], g.State().Version)
	w.compareState(n, g)
}

func (w *world) compareState(n *node, g *group.Group) {
	s := g.State()
	at := groupVersion{g.Name(), s.Version}
	if first, seen := w.commits.states[at]; !seen {
		w.commits.states[at] = s
	} else if s.Version > 0 && first != s && !sameBytes(first, s) {
		w.fail("P4: %s has another state of %s at version %d than was seen before", n.Name, at.group, at.version)
	}
}
