package placement

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// Sites remembers the interface of each address on this node, so that the address stays there when
// resolution becomes ambiguous. A nil Sites remembers nothing.
type Sites struct {
	mu   sync.Mutex
	last map[site]vip.Placement
	now  func() time.Duration // nil means boottime.Now
}

// A site identifies an address of an instance, together with the interface that the cluster and the
// file name for it. If either name changes, the address is resolved again.
type site struct {
	instance   string
	prefix     netip.Prefix
	dev, iface string
}

func (s *Sites) resolve(instance string, prefix netip.Prefix, dev, iface string, links []vip.Link) (link, warning string, err error) {
	if s == nil {
		link, err = vip.Resolve(prefix, dev, iface, links)
		return link, "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now
	if now == nil {
		now = boottime.Now
	}
	key := site{instance, prefix, dev, iface}
	next, warning, err := s.last[key].Resolve(now(), prefix, dev, iface, links)
	switch {
	case err == nil:
		if s.last == nil {
			s.last = make(map[site]vip.Placement)
		}
		s.last[key] = next
	case !errors.Is(err, vip.ErrNoLink): // the address reconciler waits for the interface
		delete(s.last, key)
	}
	return next.Link, warning, err
}

// until returns when to resolve again even if nothing changes, or 0 for never.
func (s *Sites) until() (at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, last := range s.last {
		if u := last.Until(); u > 0 && (at == 0 || u < at) {
			at = u
		}
	}
	return at
}

// forget forgets the addresses that are not among those placed.
func (s *Sites) forget(placements []Placement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.last) <= 2*len(placements)+16 {
		return
	}
	type address struct {
		instance string
		prefix   netip.Prefix
	}
	kept := make(map[address]bool, len(placements))
	for _, p := range placements {
		kept[address{p.Instance, p.Address.Prefix}] = true
	}
	for key := range s.last {
		if !kept[address{key.instance, key.prefix}] {
			delete(s.last, key)
		}
	}
}
