package vip

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lingerFrom is the number of IPv6 addresses that must be deleted together for their groups to
	// be kept. It equals the first batch of a long list.
	lingerFrom = deleteBatch
	// lingerFor is how long the groups are kept after the last deletion.
	lingerFor = time.Minute
	// lingerJoins limits the memberships per socket. The kernel keeps them in a list, and counts
	// them against net.core.optmem_max.
	lingerJoins = 200
)

// A linger stays in the solicited-node groups of IPv6 addresses (RFC 4291 2.7.1) for some time
// after the addresses are deleted.
//
// The kernel remembers each group that it has left for one or two seconds, in order to report that.
// For every address that is added, it walks all groups of the link, and for each of those all
// recently left groups (ipv6_mc_up, mld_del_delrec). Re-adding a thousand addresses within those
// seconds then occupies a CPU, and locks the network configuration, for two seconds. With the
// groups kept, it takes a quarter of a second. The price is receiving solicitations that go
// unanswered.
type linger struct {
	mu     sync.Mutex
	socks  []int
	joins  int // of the last socket
	groups map[lingerGroup]int // the socket that has joined each
	last   time.Time
	timer  *time.Timer
}

type lingerGroup struct {
	link int
	ip   [16]byte
}

// set lets the socket fd join or leave the group.
func (g lingerGroup) set(fd, option int) error {
	return unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, option, &unix.IPv6Mreq{Multiaddr: g.ip, Interface: uint32(g.link)})
}

// solicitedNode returns the multicast address to which neighbours send solicitations for addr.
func solicitedNode(addr netip.Addr) [16]byte {
	a := addr.As16()
	return [16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: a[13], 14: a[14], 15: a[15]}
}

// before prepares the groups for changes. It ignores failures, which only slow down a later
// takeover.
func (l *linger) before(changes []Change) {
	var deleted, added []lingerGroup
	for _, c := range changes {
		ip := c.Address.Prefix.Addr()
		if !ip.Is6() {
			continue
		}
		if g := (lingerGroup{link: c.Link, ip: solicitedNode(ip)}); c.Kind == DeleteAddress {
			deleted = append(deleted, g)
		} else {
			added = append(added, g)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejoin(added)
	l.keep(deleted)
}

// rejoin renews the memberships of groups whose addresses are about to be added. It is called with
// mu held.
//
// The kernel joins an address's group later, in a worker, but leaves it at the deletion even if the
// worker has not run. That ends the linger's membership instead, unknown to its socket. Closing the
// socket would then end the membership of the re-added address, and no neighbour could resolve it.
func (l *linger) rejoin(groups []lingerGroup) {
	for _, g := range groups {
		if fd, ok := l.groups[g]; ok {
			_ = g.set(fd, unix.IPV6_LEAVE_GROUP)
			_ = g.set(fd, unix.IPV6_JOIN_GROUP)
		}
	}
}

// keep joins the groups of addresses that are about to be deleted. It is called with mu held.
func (l *linger) keep(groups []lingerGroup) {
	if len(groups) == 0 || len(groups) < lingerFrom && time.Since(l.last) > time.Second {
		return
	}
	l.last = time.Now()
	for _, g := range groups {
		if _, ok := l.groups[g]; ok {
			continue
		}
		if l.join(g) != nil {
			break
		}
		if l.groups == nil {
			l.groups = map[lingerGroup]int{}
		}
		l.groups[g] = l.socks[len(l.socks)-1]
	}
	if l.timer == nil {
		l.timer = time.AfterFunc(lingerFor, l.end)
	}
	l.timer.Reset(lingerFor)
}

// join joins g on the last socket, or on a new one if that is full. It is called with mu held.
func (l *linger) join(g lingerGroup) error {
	if len(l.socks) == 0 || l.joins >= lingerJoins {
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		l.socks, l.joins = append(l.socks, fd), 0
	}
	err := g.set(l.socks[len(l.socks)-1], unix.IPV6_JOIN_GROUP)
	if errors.Is(err, unix.ENOMEM) && l.joins > 0 {
		l.joins = lingerJoins // the socket has no room for more
		return l.join(g)
	}
	l.joins++
	return err
}

// end leaves all groups.
func (l *linger) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, fd := range l.socks {
		_ = unix.Close(fd)
	}
	l.socks, l.groups = nil, nil
}

// close leaves all groups and stops the timer.
func (l *linger) close() {
	l.mu.Lock()
	if l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	l.end()
}
