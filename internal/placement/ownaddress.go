package placement

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// ownAddressGrace lets a network manager reconfigure an interface without a move.
const ownAddressGrace = 3 * time.Second

// ownAddresses remembers, by name, the interfaces that have had an address of the node itself. An
// interface that loses it loses its routes too, so replies no longer reach clients behind a router.
type ownAddresses map[string]ownAddress

type ownAddress struct {
	last   netip.Addr    // IPv4, if the interface ever had such an address
	lostAt time.Duration // 0 while it has one of that family
	// unplugged and replugged say whether the carrier is gone too, and when it first returned.
	unplugged bool
	replugged time.Duration
}

// missing returns what is known after a look that has found no address.
func (a ownAddress) missing(now time.Duration, hasCarrier bool) ownAddress {
	if a.unplugged && hasCarrier {
		a.replugged = cmp.Or(a.replugged, now) // a carrier that flaps must not prolong the wait
	}
	a.lostAt, a.unplugged = cmp.Or(a.lostAt, now), !hasCarrier
	return a
}

// isAwaited reports whether the carrier has only just returned. A network manager adds no address before that.
func (a ownAddress) isAwaited(now time.Duration) bool {
	return !a.unplugged && a.replugged > 0 && now-a.replugged < ownAddressGrace
}

// seeing returns what is known after a look at the interfaces. isVirtual excludes foreign copies of virtual addresses.
func (o ownAddresses) seeing(now time.Duration, links []vip.Link, isVirtual func(netip.Addr) bool) ownAddresses {
	next := make(ownAddresses)
	for _, l := range links {
		was, known := o[l.Name]
		var own []netip.Addr
		for _, a := range l.Addresses {
			ip := a.Prefix.Addr()
			replaces := ip.Is4() || !was.last.Is4()
			if ip.IsGlobalUnicast() && replaces && !isVirtual(ip) {
				own = append(own, ip)
			}
		}
		switch {
		case len(own) > 0:
			next[l.Name] = ownAddress{last: slices.MinFunc(own, netip.Addr.Compare)}
		case known:
			next[l.Name] = was.missing(now, l.Running)
		}
	}
	return next
}

// lost returns, by interface, the addresses whose grace period is over.
func (o ownAddresses) lost(now time.Duration) (byLink map[string]netip.Addr) {
	for link, a := range o {
		if a.lostAt == 0 || now-a.lostAt < ownAddressGrace {
			continue
		}
		if byLink == nil {
			byLink = make(map[string]netip.Addr)
		}
		byLink[link] = a.last
	}
	return byLink
}

// Stranded returns the addresses of a group whose interface has lost the node's own address, each with
// that reason. An interface that never had an address strands nothing. awaited counts those whose
// interface has only just regained its carrier.
func (p *Resolver) Stranded(group string, isVirtual func(netip.Addr) bool) (stranded map[netip.Addr]string, awaited int) {
	if p == nil {
		return nil, 0
	}
	links, now := p.Links.Current(), boottime.Now()
	p.mu.Lock()
	own, seen := p.own, Same(p.ownOf, links)
	p.mu.Unlock()
	if !seen {
		own = own.seeing(now, links, isVirtual) // isVirtual takes other locks
		p.mu.Lock()
		p.own, p.ownOf = own, links
		p.mu.Unlock()
	}
	lost := own.lost(now)
	if len(lost) == 0 {
		return nil, 0
	}
	stranded = make(map[netip.Addr]string)
	for _, a := range p.Listed(group) {
		if ip, ok := lost[a.Carrier()]; ok && !a.NoTrack {
			stranded[a.Prefix.Addr()] = lostText(a.Carrier(), ip)
			if own[a.Carrier()].isAwaited(now) {
				awaited++
			}
		}
	}
	return stranded, awaited
}

// LostAddresses describes the lost own addresses that strand a virtual one, as Stranded last saw them.
func (p *Resolver) LostAddresses() (texts []string) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for link, ip := range p.own.lost(boottime.Now()) {
		for _, group := range p.resolved {
			if slices.ContainsFunc(group.addrs, func(a vip.Address) bool { return a.Carrier() == link && !a.NoTrack }) {
				texts = addNew(texts, lostText(link, ip))
			}
		}
	}
	slices.Sort(texts)
	return texts
}

func lostText(link string, own netip.Addr) string {
	return link + " has lost the node's own address " + own.String()
}
