package port

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A node may be known by a host name. A dial does not wait for a slow or dead name server if the
// name was resolved before.
const (
	// lookupEvery is how often a name in use is resolved again. lookupAgain applies instead if the
	// name has no address, or none that works.
	lookupEvery = time.Minute
	lookupAgain = 2 * time.Second
	lookupTime  = 10 * time.Second
	// maxNames and maxNameAddresses limit the cache.
	maxNames         = 256
	maxNameAddresses = 8
)

// Names caches the IP addresses of host names.
type Names struct {
	// Lookup resolves a name. Nil means the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	mu      sync.Mutex
	of      map[string]*hostName
	ended   bool
	lookups sync.WaitGroup
}

type hostName struct {
	addrs  []netip.Addr // in dialling order
	worked netip.Addr   // the last address that worked
	asked  time.Time
	failed bool          // all addresses have failed since the last lookup
	done   chan struct{} // closed when the running lookup ends; nil if none runs
	stop   func()        // cancels the running lookup
	err    error         // result of the last lookup
}

var (
	errNoName    = errors.New("too many host names")
	errNoAddress = errors.New("the name has no address")
)

// Addresses returns the IP addresses of a host, in dialling order. It waits for a name server only
// if the name has no address yet.
func (n *Names) Addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	n.mu.Lock()
	h := n.of[host]
	if h == nil {
		if n.ended || len(n.of) >= maxNames {
			n.mu.Unlock()
			return nil, errNoName
		}
		h = &hostName{}
		if n.of == nil {
			n.of = make(map[string]*hostName)
		}
		n.of[host] = h
	}
	pause := lookupEvery
	if h.failed || len(h.addrs) == 0 {
		pause = lookupAgain
	}
	if h.done == nil && !n.ended && (h.asked.IsZero() || time.Since(h.asked) >= pause) {
		n.lookUpLocked(host, h)
	}
	addrs, done, err := slices.Clone(h.addrs), h.done, h.err
	n.mu.Unlock()
	if len(addrs) > 0 || done == nil {
		return addrs, err
	}
	select {
	case <-done:
	case <-ctx.Done():
		return nil, fmt.Errorf("look up %s: %w", host, ctx.Err())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(h.addrs), h.err
}

func (n *Names) lookUpLocked(host string, h *hostName) {
	h.asked, h.failed, h.done = time.Now(), false, make(chan struct{})
	lookup := n.Lookup
	if lookup == nil {
		lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTime)
	h.stop = cancel
	n.lookups.Go(func() {
		defer cancel()
		found, err := lookup(ctx, host)
		if err == nil && len(found) == 0 {
			err = errNoAddress
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		close(h.done)
		h.done = nil
		if err != nil {
			if len(h.addrs) == 0 {
				h.err = fmt.Errorf("look up %s: %w", host, err)
			}
			return
		}
		var addrs []netip.Addr
		for _, a := range found {
			if a = a.Unmap(); !slices.Contains(addrs, a) && len(addrs) < maxNameAddresses {
				addrs = append(addrs, a)
			}
		}
		// The address that worked stays first. If the name no longer has it, it is the last resort.
		if i := slices.Index(addrs, h.worked); i > 0 {
			addrs[0], addrs[i] = addrs[i], addrs[0]
		} else if i < 0 && h.worked.IsValid() {
			addrs = append(addrs, h.worked)
		}
		h.addrs, h.err = addrs, nil
	})
}

// Answered records that the member with a host name has authenticated itself at ip.
func (n *Names) Answered(host string, ip netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.of[host]
	if h == nil {
		return
	}
	h.worked, h.failed = ip, false
	if i := slices.Index(h.addrs, ip); i > 0 {
		h.addrs[0], h.addrs[i] = h.addrs[i], h.addrs[0]
	}
}

// Missed records that no address of a name worked.
func (n *Names) Missed(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.of[host]; h != nil {
		h.failed = true
	}
}

// Worked returns the last working address of each name.
func (n *Names) Worked() map[string]netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := make(map[string]netip.Addr)
	for host, h := range n.of {
		if h.worked.IsValid() {
			out[host] = h.worked
		}
	}
	return out
}

// Remember loads what Worked returned in an earlier process.
func (n *Names) Remember(worked map[string]netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for host, ip := range worked {
		if n.of == nil {
			n.of = make(map[string]*hostName)
		}
		if ip.IsValid() && n.of[host] == nil && len(n.of) < maxNames {
			n.of[host] = &hostName{addrs: []netip.Addr{ip}, worked: ip}
		}
	}
}

// Close cancels the running lookups and prevents new ones.
func (n *Names) Close() {
	n.mu.Lock()
	n.ended = true
	for _, h := range n.of {
		if h.stop != nil {
			h.stop()
		}
	}
	n.mu.Unlock()
	n.lookups.Wait()
}
