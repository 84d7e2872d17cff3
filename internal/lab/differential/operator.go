package differential

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func operatorEvents(node int) []*event {
	name := fmt.Sprint("n", node+1)
	// The router gets its new priority when the daemon has it.
	reload := func(w *world) error {
		raised := w.now().nodes[node].raisedInFile
		err := call(w.machines[node], api.PathReload, api.ReloadRequest{})
		if err == nil {
			w.changeRouters(func(c *conditions) { c.nodes[node].raised = raised })
		}
		return err
	}
	return []*event{{
		begins: "%s is drained", ends: "%s is undrained", slot: "drain",
		apply: func(w *world, on bool) {
			command(w, node, api.PathDrain, api.DrainRequest{Node: name, Drained: on}, func(err error) {
				// The test's goroutine follows a drain too, unless it waits for another command.
				m := w.machines[node]
				if err == nil && (!on || m == w.operator(node) && m.Daemon() != nil && drained(m)) {
					w.changeRouters(func(c *conditions) { c.nodes[node].drained = on })
				}
			})
		},
		repeat: func(w *world) error { return call(w.machines[node], api.PathDrain, api.DrainRequest{Node: name}) },
	}, {
		begins: "%s gets the higher priority", ends: "%s gets its old priority", slot: "priority", repeat: reload,
		apply: func(w *world, on bool) {
			w.machines[node].WriteConfig(w.file(node, on))
			if _, now := w.changeRouters(func(c *conditions) { c.nodes[node].raisedInFile = on }); now.runs(node) {
				w.commands.Go(func() { w.daemons.Say("reload on %s: %v", name, reload(w)) })
			}
		},
	}}
}

func clusterEvents(l *layout) []*event {
	all := []*event{
		{begins: "the addresses are transferred", slot: "transfer", apply: func(w *world, _ bool) {
			request := api.TransferRequest{Preemptible: true}
			if w.separate {
				request.Group = "V0"
			}
			command(w, 0, api.PathTransfer, request, func(error) {})
		}},
		{begins: "a third node joins and leaves", slot: "members", apply: func(w *world, _ bool) { w.growAndShrink() }},
	}
	if l.noGateway || l.register {
		return all
	}
	set := func(on bool) api.TiebreakRequest {
		if on {
			return api.TiebreakRequest{Setting: fmt.Sprint("lan gateway ", l.addr(0, gatewayHost))}
		}
		return api.TiebreakRequest{Setting: "lan"}
	}
	return append(all, &event{
		begins: "the tie-breaker is set", ends: "the tie-breaker is set back", slot: "setting",
		apply: func(w *world, on bool) {
			w.locked(func() { w.judge.settings++ })
			command(w, 0, api.PathTiebreakSet, set(on), func(error) { w.locked(func() { w.judge.settings-- }) })
		},
		repeat: func(w *world) error { return call(w.machines[0], api.PathTiebreakSet, set(false)) },
	})
}

// mayJoin reports whether an operator would let a machine join now. No fault begins until it has.
func (c *conditions) mayJoin(node, member int) bool {
	healthy := func(n nodeFaults) bool { return !n.readOnly && !n.slowDisk }
	return c.runs(member) && c.daemonsPass(node, member) && c.daemonsPass(member, node) && healthy(c.nodes[node]) && healthy(c.nodes[member])
}

// replace installs a dead machine again, and reports whether the survivor has allowed that.
func (w *world) replace(node int, removeFirst bool) bool {
	m, survivor := w.machines[node], w.machines[1-node]
	w.change(func(c *conditions) { c.nodes[node].off = false })
	if now := w.now(); !now.mayJoin(node, 1-node) {
		return false
	}
	err := m.Wait()
	if removeFirst && err == nil {
		id := m.Node().Self().NodeID
		if err = call(survivor, api.PathRemove, api.NodeRequest{Node: m.Name, Force: true}); err != nil {
			// A command that a change of the leader interrupts may have taken effect.
			if w.wait(time.Second); survivor.Node().LastKnownState().Nodes[id].ID == "" {
				err = nil
			}
		}
	}
	if err == nil {
		err = m.Join(survivor, daemontest.JoinOptions{Replace: !removeFirst})
	}
	if err != nil {
		w.daemons.Say("%s is not replaced: %v", m.Name, err)
		return false
	}
	w.start(node)
	w.awaitPair()
	return true
}

// growAndShrink lets a third node join, and leave when it votes.
func (w *world) growAndShrink() {
	third := w.machines[2]
	if now := w.now(); !now.mayJoin(2, 0) || !now.mayJoin(2, 1) || !now.mayJoin(0, 1) || !now.runs(0) {
		return
	}
	if err := third.Join(w.machines[0], daemontest.JoinOptions{}); err != nil {
		w.daemons.Say("%s does not join: %v", third.Name, err)
		return
	}
	w.start(2)
	err := w.insist(func() error {
		if st, err := daemontest.Call[api.Status](w.machines[0], api.PathStatus, struct{}{}); err != nil || st.Cluster.Voters < 3 || st.Tiebreak != nil {
			return fmt.Errorf("%s does not vote: %w", third.Name, err)
		}
		return call(third, api.PathLeave, api.LeaveRequest{Force: true})
	})
	if err != nil {
		w.locked(func() { w.judge.find(Stuck, time.Now(), "%v", err) })
	}
	third.Crash()
	w.change(func(c *conditions) { c.nodes[2].down = true })
	w.awaitPair()
}

// awaitPair waits until a new pair has its tie-breaker, as the commands tell an operator to do. A
// lasting fault may keep it from that.
func (w *world) awaitPair() {
	inForce := func(m *daemontest.Machine) bool {
		if m.Daemon() == nil {
			return false
		}
		t := m.Daemon().Tiebreak().Status()
		return t != nil && !t.Pending
	}
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end) && !(inForce(w.machines[0]) && inForce(w.machines[1])); {
		w.wait(Timeout)
	}
}

// insist repeats a command until it succeeds.
func (w *world) insist(command func() error) error {
	for began := time.Now(); ; w.wait(Timeout) {
		if err := command(); err == nil || time.Since(began) > recoverWithin {
			return err
		}
	}
}
