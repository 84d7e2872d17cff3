package differential

import (
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// AdvertEvery makes VRRP take over about as soon as raftvip does at the default timeout.
const AdvertEvery = Timeout / 3

// advertEvery is the same for the layout's timeout. VRRP counts in centiseconds.
func (l *layout) advertEvery() time.Duration {
	return (l.firstTimeout() / 3).Round(10 * time.Millisecond)
}

// A router is one node's side of a virtual router, on VRRP's copy of the Ethernet. A sync group is one
// router that advertises on several links. The world's mutex guards it.
//
// It is a better rival than keepalived: the addresses of a killed or frozen router do not answer.
type router struct {
	w              *world
	node, instance int
	links          []int
	machine        *vrrpcompat.Machine
	timer          *time.Timer
	peer           *router
}

// addRouters creates the two routers of each instance.
func (w *world) addRouters() {
	for i, in := range w.instances {
		if w.synced && i > 0 {
			for _, r := range w.routers[0] {
				r.links = append(r.links, in.link)
			}
			w.routers = append(w.routers, w.routers[0])
			continue
		}
		var both [2]*router
		for node := range both {
			r := &router{w: w, node: node, instance: i, links: []int{in.link}, machine: vrrpcompat.NewMachine(vrrpcompat.MachineConfig{
				Version: vrrpcompat.V3, Priority: in.priority(node, false), Interval: w.advertEvery(), Source: w.addr(in.link, node+1),
			})}
			r.timer = time.AfterFunc(time.Hour, func() { r.step(func() []vrrpcompat.Action { return r.machine.Expire(boottime.Now()) }) })
			both[node] = r
		}
		both[0].peer, both[1].peer = both[1], both[0]
		w.routers = append(w.routers, both)
	}
}

func (r *router) master() bool { return r.machine.State() == vrrpcompat.Master && r.w.runs(r.node) }

// step handles a timer or a packet.
func (r *router) step(handle func() []vrrpcompat.Action) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	if was := r.master(); r.w.runs(r.node) {
		if r.act(handle()); r.master() != was {
			r.w.judge.observe()
		}
	}
}

// follow applies new conditions.
func (r *router) follow() {
	w, now := r.w, boottime.Now()
	r.machine.SetPriority(now, w.instances[r.instance].priority(r.node, w.nodes[r.node].raised))
	switch n := w.nodes[r.node]; {
	case n.frozen:
	case w.fit(r.node, r.instance):
		r.act(r.machine.Startup(now))
	case n.down && !n.stopped:
		r.machine.Shutdown(now) // and says nothing
	default:
		r.act(r.machine.Shutdown(now))
	}
}

func (r *router) act(actions []vrrpcompat.Action) {
	for _, action := range actions {
		send, ok := action.(vrrpcompat.SendAdvertisement)
		for _, link := range r.links {
			if ok && r.w.passes(r.node, r.peer.node, link) && !r.w.loses() {
				advert, from := vrrpcompat.Advertisement{Version: vrrpcompat.V3, Priority: send.Priority, Interval: r.w.advertEvery()}, r.w.addr(r.links[0], r.node+1)
				time.AfterFunc(hop, func() {
					r.peer.step(func() []vrrpcompat.Action { return r.peer.machine.Receive(boottime.Now(), advert, from) })
				})
			}
		}
	}
	if at, ok := r.machine.Deadline(); ok {
		r.timer.Reset(at - boottime.Now())
	}
}
