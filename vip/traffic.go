package vip

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// A TrafficWatcher detects link traffic: it reports whether a frame of another machine has arrived since a
// link last started running. A switch port that is not forwarding yet (up to 30 s with spanning
// tree) drops announcements, and no traffic arrives on it.
type TrafficWatcher interface {
	// Heard reports whether traffic has arrived on the link. It is true for an unwatched link.
	Heard(link int) bool
	// Forget records that the link has just started running. It must not block.
	Forget(link int)
	// Tell registers f to be called, from any goroutine, when the first traffic arrives on a link.
	Tell(f func(link int))
}

// Settle is how long a link may stay without traffic after it starts running before that counts as
// normal. It is longer than spanning tree takes with default settings.
const Settle = 40 * time.Second

// TrafficWatch is link traffic detection for this network namespace; it implements TrafficWatcher. It listens on
// the links given to Follow, each only until traffic arrives.
type TrafficWatch struct {
	log    *slog.Logger
	now    func() time.Duration
	listen func(ctx context.Context, l Link, ask netip.Addr) error

	mu        sync.Mutex
	ask       map[string]netip.Addr // followed links by name
	links     map[int]*heardLink
	callbacks []func(int)
	change    chan struct{}
}

var _ TrafficWatcher = (*TrafficWatch)(nil)

type heardLink struct {
	Link
	since time.Duration // when the link started running
	heard bool
	stop  context.CancelFunc // stops the listener; nil if there is none
}

// NewTrafficWatch returns a TrafficWatch that follows no link. log may be nil.
func NewTrafficWatch(log *slog.Logger) *TrafficWatch {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &TrafficWatch{log: log, now: boottime.Now, listen: listenOnce, links: map[int]*heardLink{}, change: make(chan struct{}, 1)}
}

// Follow sets the links to listen on, by name. Each has an address to probe for, so that the
// address's owner replies even on a quiet network. An invalid address means no probes. Follow never
// blocks.
func (h *TrafficWatch) Follow(ask map[string]netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ask = ask
	h.wake()
}

// wake is called with mu held.
func (h *TrafficWatch) wake() {
	wait.Notify(h.change)
}

// Heard implements TrafficWatcher.
func (h *TrafficWatch) Heard(link int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.links[link]
	return l == nil || l.heard || !h.follows(l)
}

// follows is called with mu held.
func (h *TrafficWatch) follows(l *heardLink) bool {
	_, ok := h.ask[l.Name]
	return ok && l.announceable()
}

// Forget implements TrafficWatcher.
func (h *TrafficWatch) Forget(link int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.links[link]; l != nil {
		l.heard, l.since = false, h.now()
		h.wake()
	}
}

// Tell implements TrafficWatcher.
func (h *TrafficWatch) Tell(f func(int)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.callbacks = append(h.callbacks, f)
}

// Settling describes the probed links that started running less than Settle ago and have no traffic
// yet, or returns "". A link that is not running counts too, because the caller may already know
// that it has come up.
func (h *TrafficWatch) Settling() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	settled := map[string]bool{}
	for _, l := range h.links {
		if _, asked := h.ask[l.Name]; asked {
			settled[l.Name] = !h.follows(l) || l.Running && (l.heard || h.now()-l.since >= Settle)
		}
	}
	var names []string
	for name, ask := range h.ask {
		if ask.IsValid() && !settled[name] {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "has seen no traffic yet on " + strings.Join(names, ", ") + ", which has just come up"
}

// Run listens until ctx ends.
func (h *TrafficWatch) Run(ctx context.Context, host Host) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	all.Go(func() {
		for ctx.Err() == nil {
			if err := host.Watch(ctx, h.observe); err != nil {
				h.log.Error("cannot watch the interfaces for traffic detection", "reason", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	})
	for {
		h.mu.Lock()
		for _, l := range h.links {
			switch wanted := l.Running && !l.heard && h.follows(l); {
			case wanted && l.stop == nil:
				listening, stop := context.WithCancel(ctx)
				l.stop = stop
				link, ask := l.Link, h.ask[l.Name]
				all.Go(func() { h.hear(listening, link, ask) })
			case !wanted && l.stop != nil:
				l.stop()
				l.stop = nil
			}
		}
		h.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil
		case <-h.change:
		}
	}
}

// observe applies one kernel event.
func (h *TrafficWatch) observe(ev Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch ev.Kind {
	case Snapshot:
		for i, l := range h.links {
			if !slices.ContainsFunc(ev.Links, func(n Link) bool { return n.Index == i }) {
				h.drop(l)
			}
		}
		for _, n := range ev.Links {
			h.set(n)
		}
	case LinkChanged:
		h.set(ev.Link)
	case LinkRemoved:
		if l := h.links[ev.Link.Index]; l != nil {
			h.drop(l)
		}
	default:
		return
	}
	h.wake()
}

// drop is called with mu held.
func (h *TrafficWatch) drop(l *heardLink) {
	if l.stop != nil {
		l.stop()
	}
	delete(h.links, l.Index)
}

// set is called with mu held.
func (h *TrafficWatch) set(n Link) {
	l := h.links[n.Index]
	if l == nil {
		l = &heardLink{since: h.now()}
		h.links[n.Index] = l
	}
	if !l.Running && n.Running {
		l.since = h.now()
	}
	if !n.Running {
		l.heard = false
	}
	n.Addresses = nil
	l.Link = n
}

// hear listens on one link until traffic arrives or ctx ends.
func (h *TrafficWatch) hear(ctx context.Context, link Link, ask netip.Addr) {
	for told := false; ; {
		err := h.listen(ctx, link, ask)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			break
		}
		if !told && !errors.Is(err, ErrGone) {
			told = true
			h.log.Warn("cannot listen for other machines", "link", link.Name, "reason", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
	h.mu.Lock()
	l := h.links[link.Index]
	if ctx.Err() != nil || l == nil {
		h.mu.Unlock()
		return
	}
	l.heard = true
	l.stop()
	l.stop = nil
	tell := slices.Clone(h.callbacks)
	h.mu.Unlock()
	h.log.Debug("another machine is heard", "link", link.Name)
	for _, f := range tell {
		f(link.Index)
	}
}
