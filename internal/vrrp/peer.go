package vrrp

import (
	"time"

	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// observeEvery is the longest time between two calls of Hybrid.Decide.
const observeEvery = time.Second

// A peerWatch remembers the last other master of an instance, also when a reload replaces the virtual router.
// A backup sends nothing, so only a takeover shows whether that router still runs.
type peerWatch struct {
	heard vrrpnet.Speaker
	// lost means that this node became master because that router fell silent or resigned.
	lost bool
	// best is that router's highest priority since this node was last master.
	best uint8
	// masterAt is when this node was last seen as master.
	masterAt time.Duration
}

func (w peerWatch) step(now time.Duration, st vrrpnet.Status, own vrrpcompat.MachineConfig) peerWatch {
	if st.LastHeard.HeardAt > w.heard.HeardAt {
		if sameMastership := st.LastHeard.Addr == w.heard.Addr && w.heard.HeardAt > w.masterAt; !sameMastership {
			w.best = 0
		}
		w.heard, w.lost, w.best = st.LastHeard, false, max(w.best, st.LastHeard.Priority)
	}
	if st.State != vrrpcompat.Master {
		return w
	}
	if tookOver := st.Since > w.masterAt; tookOver && w.heard.Addr.IsValid() {
		w.lost = w.lost || w.goneBeforeTakeover(st, own)
	}
	w.masterAt = now
	return w
}

func (w peerWatch) goneBeforeTakeover(st vrrpnet.Status, own vrrpcompat.MachineConfig) bool {
	interval := w.heard.Interval
	down := time.Duration(own.DownTimerAdverts) * interval
	if w.heard.HeardAt < w.masterAt { // this node has paused, and the peer has not stepped in
		return st.Since-w.masterAt > down+interval+observeEvery
	}
	silent := st.Since-w.heard.HeardAt > min(interval*3/2, down)
	// A preempted peer resigns the rest of its sync group. This node then follows without the skew time.
	waited := st.Since-st.LastResigned >= vrrpcompat.SkewTime(own.Version, st.Priority, interval)
	return silent || st.LastResigned >= w.heard.HeardAt && waited
}
