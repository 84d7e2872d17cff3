package differential

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// sampledEvents returns the events that are made of the basic ones, or that only a variant has.
func sampledEvents(l *layout, basic []*event) (all []*event) {
	atOnce := func(begins, ends string, parts ...string) {
		e := &event{begins: begins, ends: ends, slot: begins}
		for _, words := range parts {
			e.parts = append(e.parts, named(basic, words))
		}
		e.apply = func(w *world, on bool) {
			for _, part := range e.parts {
				part.apply(w, on)
			}
		}
		all = append(all, e)
	}
	atOnce("the switch fails", "the switch returns", "n1 loses its carrier", "n2 loses its carrier")
	atOnce("the rack loses power", "the rack boots", "n1 loses power", "n2 loses power")
	for node, name := range []string{"n1", "n2"} {
		if !l.noGateway {
			atOnce("the host of "+name+" and the gateway dies", "the host of "+name+" and the gateway boots", "the gateway fails", name+" loses power")
		}
		// Only probes show a removed node that another one serves.
		if !l.register && !l.securesARP {
			all = append(all, &event{begins: name + " is removed and returns", slot: "members", apply: func(w *world, _ bool) { w.removeAndReturn(node) }})
		}
		if l.auto {
			all = append(all, twice(named(basic, name+" freezes")), twice(named(basic, name+" loses its carrier")))
		}
		if l.neighbours {
			loss, other := machineEvents(firstNeighbour + node)[0], fmt.Sprint("n", firstNeighbour+node+1)
			all = append(all, &event{begins: other + " loses power", ends: other + " boots", slot: other, apply: loss.apply})
		}
	}
	for _, e := range all {
		e.sampled = true
	}
	if l.auto {
		all = append(all, falling(named(all, "n2 freezes twice")))
	}
	return all
}

// twice repeats a short fault, which is what raises an automatic timeout. The next event may fall into that change.
func twice(e *event) *event {
	return &event{begins: e.begins + " twice", slot: e.slot, patched: e.patched, apply: func(w *world, _ bool) {
		for _, rest := range []time.Duration{3 * time.Second, 0} {
			w.apply(e, false)
			w.wait(Timeout * 3 / 2)
			w.apply(e, false)
			w.wait(rest)
		}
	}}
}

const fallWords = "the timeout rises and falls"

// falling lets pauses raise the timeout of a healthy pair. By itself it would fall after eight days, so a
// reload sets a limit, which lowers the same floor. The next event may fall into that change.
func falling(pauses *event) *event {
	reload := func(w *world, auto bool) error {
		l, m := *w.layout, w.machines[0]
		l.auto = auto
		m.WriteConfig(l.file(0, false))
		return call(m, api.PathReload, api.ReloadRequest{})
	}
	apply := func(w *world, _ bool) {
		if len(w.lasting) > 0 || w.awaitHealth() != nil {
			return
		}
		err := reload(w, true)
		w.wait(2 * time.Second) // until the peer knows that the limit is lifted
		node := w.machines[0].Node()
		for try := 0; try < 2 && node.LastKnownState().Heartbeat.Current == Timeout; try++ { // a new leader may miss the first pause
			pauses.apply(w, true)
			w.wait(5 * time.Second)
		}
		raised := node.LastKnownState().Heartbeat
		err = errors.Join(err, reload(w, false))
		for began := time.Now(); node.LastKnownState().Heartbeat == raised; w.wait(5 * time.Millisecond) {
			if err != nil || time.Since(began) > recoverWithin {
				w.t.Errorf("the timeout does not fall from %v: %v", raised.Current, err)
				return
			}
		}
	}
	return &event{begins: fallWords, slot: pauses.slot, patched: true, apply: apply, repeat: func(w *world) error { return reload(w, true) }}
}

// addNeighbours forms a second pair, which has the same secret and another address. It is not judged.
func (w *world) addNeighbours() {
	addr := w.addr(0, neighboursVirtual)
	file := func(priority int) string {
		return strings.ReplaceAll(daemontest.File(priority), daemontest.VIP.String(), addr.String())
	}
	first, second := w.daemons.Add(file(250)), w.daemons.Add(file(240))
	w.locked(func() {
		w.machines, w.judge.addresses[addr] = append(w.machines, first, second), &address{Addr: addr}
		w.nodes[firstNeighbour].down, w.nodes[firstNeighbour+1].down = true, true
	})
	first.Init()
	w.start(firstNeighbour)
	w.daemons.AwaitVoters(first)
	if err := second.Join(first, daemontest.JoinOptions{}); err != nil {
		w.t.Fatal(err)
	}
	w.start(firstNeighbour + 1)
	w.daemons.AwaitHealthy(first, second)
}

// removeAndReturn removes a node of a healthy pair. Its machine boots again, cannot be told of the removal,
// and stands in while the survivor restarts. VRRP knows no removal, so only the result is judged.
func (w *world) removeAndReturn(node int) {
	if len(w.lasting) > 0 || w.awaitHealth() != nil {
		return
	}
	old, survivor, patience := w.machines[node], w.machines[1-node], 3*goneAfter(w.now().timeout)
	powerOff := func(node int) { machineEvents(node)[0].apply(w, true) }
	w.locked(func() { w.judge.active = false })
	powerOff(node)
	w.wait(patience)
	if err := call(survivor, api.PathRemove, api.NodeRequest{Node: old.Name, Force: true}); err != nil {
		w.t.Errorf("remove %s: %v", old.Name, err)
	}
	w.change(func(c *conditions) { c.daemonsBlocked = true })
	powerOff(1 - node)
	for _, next := range []int{node, 1 - node} {
		w.start(next)
		w.wait(patience)
	}
	var answers [maxNodes]bool
	w.locked(func() { answers = w.judge.ordered[0].answers })
	powerOff(node)
	w.change(func(c *conditions) { c.daemonsBlocked, c.nodes[node].off = false, false })
	if err := old.Join(survivor, daemontest.JoinOptions{}); err != nil {
		w.t.Errorf("join %s: %v", old.Name, err)
	}
	w.start(node)
	w.awaitPair()
	w.locked(func() {
		w.judge.active = true
		if answers[node] {
			w.judge.find(TwoOwners, time.Now(), "the removed %s still answered after %v", old.Name, patience)
		}
	})
}
