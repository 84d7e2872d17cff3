package placement

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Loopback has the addresses with config.ByProvider on every node. LoopbackProtocol marks them, as
// vip.AddrProtocol marks the others, and must never change.
const Loopback, LoopbackProtocol = "lo", vip.AddrProtocol + 2

// linkPoll is how often the interfaces are polled, for the few settings that change without a kernel event.
const linkPoll = 10 * time.Second

// linkPause is the shortest time between two queries that events cause.
const linkPause = 100 * time.Millisecond

// Links are this node's interfaces, without the addresses that raftvip has put there.
type Links struct {
	log  *slog.Logger
	host interface{ Links() ([]vip.Link, error) }
	// stale holds a signal after an event.
	stale chan struct{}

	mu   sync.Mutex
	list []vip.Link
}

// NewLinks makes the list of the host's interfaces. logger may not be nil.
func NewLinks(host interface{ Links() ([]vip.Link, error) }, logger *slog.Logger) *Links {
	return &Links{host: host, log: logger, stale: make(chan struct{}, 1)}
}

// Run refreshes the list of interfaces until ctx ends, so that a takeover need not query the kernel
// first.
func (l *Links) Run(ctx context.Context) {
	ticks := wait.NewTicker(linkPoll)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
			l.Refresh()
		case <-l.stale:
			if l.Refresh(); wait.Sleep(ctx, linkPause) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Beside returns a host whose watchers also keep the list fresh. A node whose link has just
// returned could otherwise not take over until the next poll.
func (l *Links) Beside(host vip.Host) vip.Host { return watchedHost{host, l.stale} }

type watchedHost struct {
	vip.Host
	stale chan struct{}
}

func (h watchedHost) Watch(ctx context.Context, sink func(vip.Event)) error {
	return h.Host.Watch(ctx, func(e vip.Event) {
		if sink(e); e.Address.Protocol != vip.AddrProtocol {
			wait.Notify(h.stale)
		}
	})
}

// Refresh queries the kernel now. It returns nil if the query fails.
func (l *Links) Refresh() []vip.Link {
	links, err := l.host.Links()
	if nldump.Interrupted(err) {
		wait.Notify(l.stale)
		return l.known() // many addresses are changing, as in a takeover
	}
	if err != nil {
		l.log.Error("cannot list the interfaces", "error", err)
		return nil
	}
	for i := range links {
		for k := range links[i].Addresses {
			links[i].Addresses[k].Lifetime = 0 // it counts down, and nothing here depends on it
		}
		links[i].Addresses = slices.DeleteFunc(links[i].Addresses, func(a vip.KernelAddress) bool {
			return a.Protocol == vip.AddrProtocol || a.Protocol == LoopbackProtocol
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.list == nil || !reflect.DeepEqual(l.list, links) {
		l.list = links // an unchanged list keeps its slice, so cached results stay valid
	}
	return l.list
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

// MaxMACs limits the hardware addresses that a node reports.
const MaxMACs = 16

// macsOf returns this node's hardware addresses: first those of interfaces with cluster addresses,
// then those of interfaces with any address that other machines could use.
func macsOf(on []string, links []vip.Link) []string {
	var macs []string
	for _, virtual := range []bool{true, false} {
		for _, l := range links {
			if len(l.MAC) != 6 || len(macs) >= MaxMACs {
				continue
			}
			own := slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return !a.Prefix.Addr().IsLinkLocalUnicast() })
			if slices.Contains(on, l.Name) == virtual && (virtual || own) {
				macs = addNew(macs, l.MAC.String())
			}
		}
	}
	return macs
}

// clientMACsOf returns the hardware addresses of the client-side interfaces, on which virtual
// addresses belong.
func clientMACsOf(on []string, links []vip.Link) (macs []string) {
	for _, l := range links {
		if slices.Contains(on, l.Name) && len(l.MAC) == 6 && len(macs) < MaxMACs {
			macs = addNew(macs, l.MAC.String())
		}
	}
	return macs
}
