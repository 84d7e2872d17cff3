package viptest

import (
	"sync"

	"github.com/raftvip/raftvip/vip"
)

// A TrafficWatcher is a fake vip.TrafficWatcher whose links have no traffic until Hear is called. The zero value is
// ready to use.
type TrafficWatcher struct {
	mu    sync.Mutex
	heard map[int]bool
	tell  []func(int)
}

var _ vip.TrafficWatcher = (*TrafficWatcher)(nil)

// Heard implements vip.TrafficWatcher.
func (h *TrafficWatcher) Heard(link int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.heard[link]
}

// Forget implements vip.TrafficWatcher.
func (h *TrafficWatcher) Forget(link int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.heard, link)
}

// Tell implements vip.TrafficWatcher.
func (h *TrafficWatcher) Tell(f func(int)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tell = append(h.tell, f)
}

// Hear simulates traffic from another machine on a link.
func (h *TrafficWatcher) Hear(link int) {
	h.mu.Lock()
	if h.heard == nil {
		h.heard = map[int]bool{}
	}
	h.heard[link] = true
	tell := h.tell
	h.mu.Unlock()
	for _, f := range tell {
		f(link)
	}
}
