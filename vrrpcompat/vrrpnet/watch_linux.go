package vrrpnet

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nlwatch"
)

// rewatchAfter is how long to wait before following the kernel again after a failure.
const rewatchAfter = 200 * time.Millisecond

// host is shared by the routers of this process. With a subscription and a listing each, the work for a takeover
// would be the product of the routers and the addresses.
var host struct {
	events   watcher
	listings [2]listing // IPv4 and IPv6
}

// A watcher follows the kernel while it has a subscriber.
type watcher struct {
	// life guards stop. It is not mu, because the goroutine that stop waits for takes mu.
	life sync.Mutex
	stop func()

	mu          sync.Mutex
	subscribers map[chan<- struct{}]bool
}

// subscribe fills a channel whenever a link or an address of this machine may have changed, until cancel is called.
func (w *watcher) subscribe(changed chan<- struct{}) (cancel func()) {
	w.life.Lock()
	defer w.life.Unlock()
	if w.set(changed, true) == 1 {
		ctx, stop := context.WithCancel(context.Background())
		var following sync.WaitGroup
		following.Go(func() { watch(ctx, w.notify) })
		w.stop = func() { stop(); following.Wait() }
	}
	return func() {
		w.life.Lock()
		defer w.life.Unlock()
		if w.set(changed, false) == 0 {
			w.stop()
		}
	}
}

// set adds or removes a subscriber, and returns their number.
func (w *watcher) set(changed chan<- struct{}, subscribes bool) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.subscribers == nil {
		w.subscribers = make(map[chan<- struct{}]bool)
	}
	if subscribes {
		w.subscribers[changed] = true
	} else {
		delete(w.subscribers, changed)
	}
	return len(w.subscribers)
}

func (w *watcher) notify() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for changed := range w.subscribers {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// watch calls changed whenever a link or an address of this machine may have
// changed, until ctx ends.
func watch(ctx context.Context, changed func()) {
	for ctx.Err() == nil {
		_ = nlwatch.Notify(ctx, changed, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR) // after any error, check and retry
		changed()
		select {
		case <-ctx.Done():
		case <-time.After(rewatchAfter):
		}
	}
}

// sharedAddresses is addresses for a Router. The caller must not change the result.
func sharedAddresses(ipv6 bool) ([]address, error) {
	l := &host.listings[0]
	if ipv6 {
		l = &host.listings[1]
	}
	return l.get(func() ([]address, error) { return addresses(ipv6) })
}
