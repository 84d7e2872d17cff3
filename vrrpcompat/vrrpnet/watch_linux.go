package vrrpnet

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/addrmark"
	"github.com/raftvip/raftvip/internal/sys/nlwatch"
	"github.com/raftvip/raftvip/internal/wait"
)

// rewatchAfter is how long to wait before following the kernel again after a failure.
const rewatchAfter = 200 * time.Millisecond

// host is shared by the routers of this process. With a subscription and a listing each, the work for a takeover
// would be the product of the routers and the addresses.
var host watcher

// A watcher follows the kernel while it has a subscriber.
type watcher struct {
	// life guards stop. It is not mu, because the goroutine that stop waits for takes mu.
	life sync.Mutex
	stop func()

	// turn guards stint and the calls of listing.get.
	turn     sync.Mutex
	stint    wait.Stint
	listings [2]listing // IPv4 and IPv6

	mu          sync.Mutex
	subscribers map[chan<- struct{}]bool
}

// subscribe fills a channel whenever a link or an address of this machine may have changed, until cancel is called.
func (w *watcher) subscribe(changed chan<- struct{}) (cancel func()) {
	w.life.Lock()
	defer w.life.Unlock()
	if w.set(changed, true) == 1 {
		w.outdate() // nothing has followed the kernel until now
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

func (w *watcher) outdate() {
	for i := range w.listings {
		w.listings[i].outdate()
	}
}

func (w *watcher) notify() {
	w.outdate()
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
	snapshot := func() error { changed(); return nil }
	event := func(m syscall.NetlinkMessage) {
		if !addrmark.Added(m) { // a virtual address is never a source, and thousands are added or renewed at a time
			changed()
		}
	}
	for ctx.Err() == nil {
		_ = nlwatch.Follow(ctx, snapshot, event, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR) // after any error, check and retry
		changed()
		select {
		case <-ctx.Done():
		case <-time.After(rewatchAfter):
		}
	}
}

// locate is Options.locate for a Router. The routers take turns, because after a change hundreds are ready at once.
func (w *watcher) locate(o Options) (binding, error) {
	l := &w.listings[0]
	if o.IPv6 {
		l = &w.listings[1]
	}
	asked := l.begun.Load()
	list := func(ipv6 bool) ([]address, error) {
		return l.get(asked, func() ([]address, error) { return addresses(ipv6) })
	}
	w.turn.Lock()
	defer w.turn.Unlock()
	w.stint.Begin()
	defer w.stint.GiveWay()
	at, err := o.locateAmong(list)
	if errors.Is(err, ErrNoSource) && l.begun.Load() == asked { // a fault must not rest on an old list
		l.outdate()
		return o.locateAmong(list)
	}
	return at, err
}
