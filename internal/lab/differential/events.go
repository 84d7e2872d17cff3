package differential

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// An event is a fault or a command. It has words for its beginning, and a lasting one for its end.
type event struct {
	begins, ends string
	// slot names what the event changes. It cannot begin while another fault of that slot lasts.
	slot string
	// parts are the faults of an event that hits several things.
	parts []*event
	// sampled means that only some sequences of two events have it.
	sampled bool
	// apply begins or ends it.
	apply func(w *world, begins bool)
	// repeat, if not nil, is a command that ends the event, and may have been refused during a fault.
	repeat func(*world) error
	// loss means that node fails without warning.
	loss bool
	node int
	// patched means that it needs the runtime of internal/lab/cmd/sim.
	patched bool
}

const testWords = "the tie-breaker is tested"

// excludes reports whether two events change the same thing.
func (e *event) excludes(other *event) bool {
	return e.slot == other.slot || slices.ContainsFunc(e.parts, other.excludes) || slices.ContainsFunc(other.parts, e.excludes)
}

// named returns the event that begins with these words.
func named(all []*event, words string) *event {
	return all[slices.IndexFunc(all, func(e *event) bool { return e.begins == words })]
}

// toggle returns a fault that is one field of the conditions.
func toggle(begins, ends, slot string, field func(*conditions) *bool) *event {
	return &event{begins: begins, ends: ends, slot: slot, apply: func(w *world, on bool) { w.change(func(c *conditions) { *field(c) = on }) }}
}

func patched(e *event) *event {
	e.patched = true
	return e
}

// eventsOf returns all that can happen in a layout.
func eventsOf(l *layout) (all []*event) {
	for node := range 2 {
		own := append(machineEvents(node), operatorEvents(node)...)
		for link := range l.subnets {
			own = append(own, portEvents(l, node, link)...)
		}
		name := fmt.Sprint("n", node+1)
		for _, e := range own {
			e.node, e.begins, e.slot = node, fmt.Sprintf(e.begins, name), name+e.slot
			if e.ends != "" {
				e.ends = fmt.Sprintf(e.ends, name)
			}
		}
		all = append(all, own...)
	}
	all = append(append(all, lanEvents()...), clusterEvents(l)...)
	switch {
	case l.register:
		all = append(all, registerEvents()...)
	case !l.noGateway:
		all = append(all, gatewayEvents(l)...)
	}
	return append(all, sampledEvents(l, all)...)
}

func machineEvents(node int) []*event {
	// ended returns the end of a daemon, whose reverse is a start.
	ended := func(begins, ends string, faults nodeFaults, end func(*daemontest.Machine)) *event {
		return &event{begins: begins, ends: ends, slot: "daemon", loss: !faults.stopped, apply: func(w *world, on bool) {
			if !on {
				w.start(node)
				return
			}
			w.change(func(c *conditions) { n := &c.nodes[node]; n.down, n.off, n.stopped = true, faults.off, faults.stopped })
			end(w.machines[node])
		}}
	}
	freeze := func(w *world, on bool) {
		w.change(func(c *conditions) { c.nodes[node].frozen = on })
		if on {
			w.thaws[node] = w.machines[node].Stall()
		} else {
			w.thaws[node]()
		}
	}
	powerLoss := ended("%s loses power", "%s boots", nodeFaults{off: true}, (*daemontest.Machine).Crash)
	return []*event{
		powerLoss,
		ended("%s is stopped", "%s is started", nodeFaults{stopped: true}, (*daemontest.Machine).Terminate),
		ended("%s is killed", "%s is restarted", nodeFaults{}, (*daemontest.Machine).Kill),
		{begins: "%s freezes", ends: "%s thaws", slot: "daemon", loss: true, patched: true, apply: freeze},
		{begins: "%s pauses", slot: "daemon", patched: true, apply: func(w *world, _ bool) {
			freeze(w, true)
			w.wait(w.now().timeout * 17 / 30) // long enough to miss a heartbeat, and too short to lose the lease
			freeze(w, false)
		}},
		patched(toggle("the disk of %s is read-only", "the disk of %s is writable", "disk", func(c *conditions) *bool { return &c.nodes[node].readOnly })),
		patched(toggle("the disk of %s is slow", "the disk of %s is quick", "disk", func(c *conditions) *bool { return &c.nodes[node].slowDisk })),
		{begins: "%s dies for good", ends: "%s is replaced", slot: "daemon", loss: true, apply: func(w *world, on bool) {
			if on || !w.replace(node, false) {
				powerLoss.apply(w, on)
			}
		}},
		{begins: "%s is lost", ends: "%s is removed by force and joins again", slot: "daemon", loss: true, apply: func(w *world, on bool) {
			if on || !w.replace(node, true) {
				powerLoss.apply(w, on)
			}
		}},
		toggle("the check of %s fails", "the check of %s recovers", "check", func(c *conditions) *bool { return &c.nodes[node].failing }),
	}
}

func portEvents(l *layout, node, link int) []*event {
	on := [maxLinks]string{"", " on the second link"}[link]
	fault := func(begins, ends string, faults portFaults) *event {
		return &event{begins: begins + on, ends: ends + on, slot: "port" + on, apply: func(w *world, begins bool) {
			w.change(func(c *conditions) {
				if c.nodes[node].ports[link] = (portFaults{}); begins {
					c.nodes[node].ports[link] = faults
				}
			})
		}}
	}
	all := []*event{fault("%s loses its carrier and address", "%s regains its carrier and address", portFaults{noCarrier: true, noAddress: true})}
	if link == 0 || !l.cable {
		all = append(all, fault("the port of %s is blocked", "the port of %s forwards", portFaults{deaf: true, mute: true}))
	}
	if link == 0 {
		all = append(all,
			fault("%s loses its carrier", "%s regains its carrier", portFaults{noCarrier: true}),
			fault("%s receives nothing", "%s receives again", portFaults{deaf: true}),
			fault("%s sends nothing", "%s sends again", portFaults{mute: true}),
			fault("the peer does not hear %s", "the peer hears %s", portFaults{unheard: true}))
	}
	return all
}

func lanEvents() []*event {
	return []*event{
		toggle("the ports are isolated", "the ports are joined", "isolation", func(c *conditions) *bool { return &c.isolated }),
		toggle("the daemons' port is blocked", "the daemons' port is opened", "firewall", func(c *conditions) *bool { return &c.daemonsBlocked }),
		toggle("the switch passes only VRRP", "the switch passes all advertisements", "filter", func(c *conditions) *bool { return &c.onlyVRRP }),
		toggle("the switch drops VRRP too", "the switch drops nothing", "filter", func(c *conditions) *bool { return &c.advertsDropped }),
		toggle("the LAN loses frames", "the LAN loses no frames", "loss", func(c *conditions) *bool { return &c.lossy }),
		toggle("a third machine answers", "the third machine is gone", "stranger", func(c *conditions) *bool { return &c.stranger }),
		{begins: testWords, slot: "test", apply: func(w *world, _ bool) {
			if m := w.operator(0); m != nil && call(m, api.PathTiebreak, struct{}{}) == nil {
				w.locked(func() {
					w.judge.tested = w.together()
					w.judge.warned = w.judge.tested && w.gateway.off
				})
			}
		}},
	}
}

func gatewayEvents(l *layout) []*event {
	all := []*event{
		toggle("the gateway fails", "the gateway returns", "gateway", func(c *conditions) *bool { return &c.gateway.off }),
		toggle("the gateway is slow", "the gateway is quick", "gateway's speed", func(c *conditions) *bool { return &c.gateway.slow }),
		toggle("the gateway limits ARP", "the gateway lifts its limit", "gateway's speed", func(c *conditions) *bool { return &c.gateway.limited }),
		toggle("the gateway does proxy ARP", "the gateway ends proxy ARP", "proxy", func(c *conditions) *bool { return &c.gateway.proxies }),
		{begins: "the gateway gets a new MAC address", slot: "MAC", apply: func(w *world, _ bool) {
			w.change(func(c *conditions) { c.gateway.newMAC = !c.gateway.newMAC })
		}},
	}
	if !l.noForwarding {
		all = append(all, toggle("the gateway stops forwarding", "the gateway forwards", "forwarding", func(c *conditions) *bool { return &c.gateway.stopsForwarding }))
	}
	return all
}

func registerEvents() []*event {
	fault := func(begins, ends string, f daemontest.RegisterFault) *event {
		return &event{begins: begins, ends: ends, slot: "register", apply: func(w *world, on bool) {
			inForce := f
			if heal := w.daemons.Register.Break(f); !on {
				heal()
				inForce = daemontest.RegisterFault{}
			}
			w.changeRouters(func(c *conditions) { c.registerFault = inForce })
		}}
	}
	return []*event{
		fault("the register is slow", "the register is quick", daemontest.RegisterFault{Slow: 50 * time.Millisecond}),
		fault("the register is gone", "the register is back", daemontest.RegisterFault{Absent: true}),
		fault("the register is not mounted", "the register is mounted", daemontest.RegisterFault{Unmounted: true}),
		toggle("the gateway fails", "the gateway returns", "gateway", func(c *conditions) *bool { return &c.gateway.off }),
	}
}
