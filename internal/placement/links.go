package placement

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Loopback has the addresses with config.ByProvider on every node. LoopbackProtocol marks them, as
// vip.AddrProtocol marks the others, and must never change.
const Loopback, LoopbackProtocol = "lo", vip.AddrProtocol + 2

// linkPoll is how often the interfaces are polled at most, for the few settings that change without a kernel event.
const linkPoll = 10 * time.Second

// linkPause is the shortest time between two queries that events cause.
const linkPause = 100 * time.Millisecond

// Links are this node's interfaces, without the addresses that raftvip has put there.
type Links struct {
	// Changed is notified when Current has a new result.
	Changed wait.Signal

	log  *slog.Logger
	host interface{ Links() ([]vip.Link, error) }
	// stale holds a signal after an event.
	stale wait.Token
	// reading keeps an older answer of the kernel from replacing a newer one.
	reading wait.Mutex
	// addresses counts those of the last poll, with the virtual ones.
	addresses atomic.Int64

	mu   sync.Mutex
	list []vip.Link
	// changed has the indexes that events have named since they were read. lost means that any link may have changed.
	changed map[int]bool
	lost    bool
}

// A LinkReader is a host that can read a single link.
type LinkReader interface {
	Link(index int) (vip.Link, error)
}

var _ LinkReader = (*vip.Netlink)(nil)

// NewLinks makes the list of the host's interfaces. logger may not be nil.
func NewLinks(host interface{ Links() ([]vip.Link, error) }, logger *slog.Logger) *Links {
	return &Links{host: host, log: logger, stale: make(wait.Token, 1), changed: make(map[int]bool)}
}

// Run refreshes the list of interfaces until ctx ends, so that a takeover need not query the kernel
// first.
func (l *Links) Run(ctx context.Context) {
	ticks := wait.NewTicker(linkPoll)
	defer ticks.Stop()
	for polled := time.Now(); ; {
		select {
		case <-ticks.C:
			if time.Since(polled) >= nldump.PollPause(len(l.known()))+nldump.AddressPause(int(l.addresses.Load())) {
				polled = time.Now()
				l.note(vip.Event{Kind: vip.Snapshot})
			}
			l.catchUp()
		case <-l.stale:
			if l.catchUp(); wait.Sleep(ctx, linkPause) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Beside returns a host whose watchers also keep the list fresh. A node whose link has just
// returned could otherwise not take over until the next poll.
func (l *Links) Beside(host vip.Host) vip.Host { return watchedHost{host, l} }

type watchedHost struct {
	vip.Host
	links *Links
}

func (h watchedHost) Watch(ctx context.Context, sink func(vip.Event)) error {
	return h.Host.Watch(ctx, func(e vip.Event) {
		if sink(e); e.Address.Protocol != vip.AddrProtocol {
			h.links.note(e)
			h.links.stale.Notify()
		}
	})
}

// note records which link to read. The event itself lacks the order of the addresses, and whether IPv6 is disabled.
func (l *Links) note(e vip.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Kind == vip.Snapshot {
		l.lost = true
	} else {
		l.changed[e.Link.Index] = true
	}
}

// catchUp reads the links that have changed, or else all.
func (l *Links) catchUp() {
	l.mu.Lock()
	changed, lost := slices.Sorted(maps.Keys(l.changed)), l.lost
	clear(l.changed)
	l.lost = false
	l.mu.Unlock()
	if lost || len(changed) > 0 && !l.reread(changed) {
		l.Refresh()
	}
}

// reread replaces some links in the list, and reports whether it could.
func (l *Links) reread(indexes []int) bool {
	l.reading.Lock()
	defer l.reading.Unlock()
	host, can := l.host.(LinkReader)
	links := slices.Clone(l.known())
	if !can || links == nil {
		return false
	}
	differs := false
	for _, index := range indexes {
		link, err := host.Link(index)
		link = withoutOwn(link)
		gone, at := errors.Is(err, vip.ErrGone), slices.IndexFunc(links, func(l vip.Link) bool { return l.Index == index })
		switch {
		case gone && at < 0:
		case gone:
			links, differs = slices.Delete(links, at, at+1), true
		case err != nil:
			return false
		case at < 0:
			links, differs = append(links, link), true
		case !reflect.DeepEqual(links[at], link):
			links[at], differs = link, true
		}
	}
	if differs {
		l.store(links)
	}
	return true
}

// Refresh queries the kernel now. It returns nil if the query fails.
func (l *Links) Refresh() []vip.Link {
	l.reading.Lock()
	defer l.reading.Unlock()
	links, err := l.host.Links()
	if err != nil {
		l.note(vip.Event{Kind: vip.Snapshot})
		if nldump.Interrupted(err) {
			l.stale.Notify()
			return l.known() // many addresses are changing, as in a takeover
		}
		l.log.Error("cannot list the interfaces", "error", err)
		return nil
	}
	addresses := 0
	for i := range links {
		addresses += len(links[i].Addresses)
		links[i] = withoutOwn(links[i])
	}
	l.addresses.Store(int64(addresses))
	if !reflect.DeepEqual(l.known(), links) {
		l.store(links) // an unchanged list keeps its slice, so cached results stay valid
	}
	return l.known()
}

func withoutOwn(l vip.Link) vip.Link {
	for i := range l.Addresses {
		l.Addresses[i].Lifetime = 0 // it counts down, and nothing here depends on it
	}
	l.Addresses = slices.DeleteFunc(l.Addresses, func(a vip.KernelAddress) bool {
		return a.Protocol == vip.AddrProtocol || a.Protocol == LoopbackProtocol
	})
	l.Addresses = slices.Clone(l.Addresses) // frees the room of the deleted ones
	return l
}

func (l *Links) store(links []vip.Link) {
	l.mu.Lock()
	l.list = links
	l.mu.Unlock()
	l.Changed.Notify()
}

// known returns the interfaces as they were last seen, nil if they never were.
func (l *Links) known() []vip.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list
}

// Current returns the interfaces as of the last event or poll, and asks the kernel if they
// never were seen.
func (l *Links) Current() []vip.Link {
	if links := l.known(); links != nil {
		return links
	}
	return l.Refresh()
}
