package port

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits on connections. Anyone who can reach the port can open one, so the cost of unauthenticated
// peers is limited both in total and per source. Members' addresses have separate limits, which
// other peers cannot use up.
const (
	// HandshakeTimeout limits how long a connection may stay unauthenticated.
	HandshakeTimeout = 5 * time.Second

	// strangerHandshakes and strangerPerSource limit concurrent handshakes from addresses that
	// belong to no member. memberHandshakes and memberPerSource limit those from members'
	// addresses.
	strangerHandshakes = 48
	strangerPerSource  = 8
	memberHandshakes   = 128
	memberPerSource    = 64

	// A handshake costs a signature, so non-members are limited to this many per second.
	strangerRate, strangerBurst = 100, 100
	sourceRate, sourceBurst     = 20, 20

	// JoinConns and joinPerSource limit the open join connections.
	JoinConns     = 32
	joinPerSource = 4
	// JoinReadTimeout limits the arrival of a join request. JoinTimeout limits the time until the
	// reply, which may involve the leader.
	JoinReadTimeout = 5 * time.Second
	JoinTimeout     = 20 * time.Second
	// MaxJoinBody limits the body of a join request in bytes, and MaxHeader the header of any
	// request.
	MaxJoinBody = 16 << 10
	MaxHeader   = 4 << 10

	// callConns and callsPerSource limit the open node API connections. A member may query 64
	// groups at once, for several operators.
	callConns, callsPerSource = 1024, 256
	// At most largePerSource requests larger than smallBody are handled at once for each source.
	// Each must arrive within largeTimeout.
	largePerSource = 2
	smallBody      = 64 << 10
	largeTimeout   = 30 * time.Second

	// Failed joins are limited to a rate that allows for typing errors. GuessRate and GuessBurst
	// apply to one source, AllGuessRate and AllGuessBurst to all together.
	GuessRate, GuessBurst       = 0.5, 10
	AllGuessRate, AllGuessBurst = 5, 50

	// maxSources limits the sources that a Limiter tracks.
	maxSources = 1024
)

// sourceOf returns the source that a connection is counted under: an IPv4 address or an IPv6 /64. A
// host that has one address of a /64 can use all of them.
func sourceOf(ip netip.Addr) netip.Prefix {
	ip = ip.Unmap().WithZone("")
	bits := ip.BitLen()
	if ip.Is6() && !ip.IsLinkLocalUnicast() {
		bits = 64
	}
	p, _ := ip.Prefix(bits) // all invalid addresses count as one source
	return p
}

// memberSource returns the source of a member's connection. It is the full address, because members
// may share a /64.
func memberSource(conn net.Conn) netip.Prefix {
	ip := addrOf(conn.RemoteAddr())
	return netip.PrefixFrom(ip, ip.BitLen())
}

// BoundBodies limits how many large requests of one member are in memory. Further ones wait,
// unread.
func (p *Port) BoundBodies(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*Conn); ok && (r.ContentLength < 0 || r.ContentLength > smallBody) {
			entry, _ := p.large.LoadOrStore(memberSource(c), make(chan struct{}, largePerSource))
			slots := entry.(chan struct{})
			c.SetReadDeadline(time.Now().Add(largeTimeout)) // fails only on a closed connection
			select {
			case slots <- struct{}{}:
				defer func() { <-slots }()
			case <-time.After(largeTimeout):
				c.Abort()
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// addrOf returns the IP address of a connection's endpoint.
func addrOf(a net.Addr) netip.Addr {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}

// A slot is one connection's share of a slotPool.
type slot struct {
	in     *slotPool
	source netip.Prefix
	seq    uint64
	evict  func()
}

// A slotPool limits the number of connections. It never rejects a new one. It evicts the oldest
// connection of the busiest source instead, so that idle connections cannot lock others out.
type slotPool struct {
	total, perSource int

	mu    sync.Mutex
	seq   uint64
	count int
	held  map[netip.Prefix][]*slot // oldest first
}

func newSlotPool(total, perSource int) *slotPool {
	return &slotPool{total: total, perSource: perSource, held: make(map[netip.Prefix][]*slot)}
}

// take gives a connection a slot. evict is called if the connection later loses it.
func (p *slotPool) take(source netip.Prefix, evict func()) *slot {
	p.mu.Lock()
	var out *slot
	switch {
	case len(p.held[source]) >= p.perSource:
		out = p.held[source][0]
	case p.count >= p.total:
		out = p.crowdedLocked()
	}
	if out != nil {
		p.dropLocked(out)
	}
	p.seq++
	pl := &slot{in: p, source: source, seq: p.seq, evict: evict}
	p.held[source] = append(p.held[source], pl)
	p.count++
	p.mu.Unlock()
	if out != nil {
		out.evict()
	}
	return pl
}

// crowdedLocked returns the oldest slot of the source with the most slots. In a tie, it returns the
// oldest among those sources.
func (p *slotPool) crowdedLocked() *slot {
	var out *slot
	most := 0
	for _, list := range p.held {
		if n := len(list); n > most || n == most && list[0].seq < out.seq {
			out, most = list[0], n
		}
	}
	return out
}

func (p *slotPool) dropLocked(pl *slot) {
	list := p.held[pl.source]
	i := slices.Index(list, pl)
	if i < 0 {
		return
	}
	if len(list) == 1 {
		delete(p.held, pl.source)
	} else {
		p.held[pl.source] = slices.Concat(list[:i], list[i+1:])
	}
	p.count--
}

// leave frees a slot. It may be called more than once, and on nil.
func (pl *slot) leave() {
	if pl == nil {
		return
	}
	pl.in.mu.Lock()
	defer pl.in.mu.Unlock()
	pl.in.dropLocked(pl)
}

// A Limiter limits the rate of an event, per source and in total.
type Limiter struct {
	each  rate.Limit
	burst int
	// exempt frees a source that has spent nothing from the total limit. Otherwise one source that
	// uses up the total would lock all others out.
	exempt bool

	mu      sync.Mutex
	all     *rate.Limiter
	sources map[netip.Prefix]*rate.Limiter
	// latest never goes back, although callers read the clock before they get mu. A rate.Limiter would refill twice for that time.
	latest time.Time
}

// NewLimiter returns a Limiter with a rate per second and a burst for each source, and another pair
// for all together. With exempt, a source that has spent nothing is not held to the total limit.
func NewLimiter(each rate.Limit, burst int, all rate.Limit, allBurst int, exempt bool) *Limiter {
	return &Limiter{each: each, burst: burst, exempt: exempt, all: rate.NewLimiter(all, allBurst), sources: make(map[netip.Prefix]*rate.Limiter)}
}

func (l *Limiter) advanceLocked(now time.Time) time.Time {
	if now.After(l.latest) {
		l.latest = now
	}
	return l.latest
}

func isFull(b *rate.Limiter, now time.Time) bool { return b.TokensAt(now) >= float64(b.Burst()) }

// Allows reports whether the source may cause one more event.
func (l *Limiter) Allows(source netip.Prefix, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now = l.advanceLocked(now)
	b, known := l.sources[source]
	if known && b.TokensAt(now) < 1 {
		return false
	}
	fresh := !known || isFull(b, now)
	return l.all.TokensAt(now) >= 1 || l.exempt && fresh && (known || len(l.sources) < maxSources)
}

// Spend counts an event of the source. An empty bucket runs up no debt.
func (l *Limiter) Spend(source netip.Prefix, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now = l.advanceLocked(now)
	l.all.AllowN(now, 1)
	b, known := l.sources[source]
	if !known {
		if len(l.sources) >= maxSources {
			maps.DeleteFunc(l.sources, func(_ netip.Prefix, b *rate.Limiter) bool { return isFull(b, now) })
		}
		if len(l.sources) >= maxSources {
			return // only the total limit applies to untracked sources
		}
		b = rate.NewLimiter(l.each, l.burst)
		l.sources[source] = b
	}
	b.AllowN(now, 1)
}

type connKey struct{}

// ReleaseSlot frees the admission slot of the join connection that a request arrived on. Call it once
// the request is authenticated, so that it may take its time without being evicted.
func ReleaseSlot(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*Conn); ok {
		c.slot.leave()
	}
}

// CallerFrom returns the origin of the connection that a request arrived on: the source that it is
// counted under, and the host.
func CallerFrom(ctx context.Context) (source netip.Prefix, host string) {
	c, ok := ctx.Value(connKey{}).(*Conn)
	if !ok {
		return netip.Prefix{}, ""
	}
	return sourceOf(addrOf(c.RemoteAddr())), hostOf(c.RemoteAddr())
}

// Limits on what one cluster's members may send to a process that serves other clusters too. All
// work for members, in CPU time, memory and writes, follows from what is read from them. An idle
// pair uses a few percent of this rate.
const (
	throttleRate  = 256 << 10 // bytes per second
	throttleBurst = 512 << 10 // bytes at once
	// throttleRead and throttleRequest are the extra cost, in bytes, of each read and of each node
	// API request.
	throttleRead    = 256
	throttleRequest = 4 << 10
	// branchConns limits the connections with one cluster's members.
	branchConns = 512
)

// A throttle rate-limits what one cluster's members send. All its connections wait when any of
// them has exceeded the limit.
type throttle struct {
	mu    sync.Mutex // keeps the clock's readings in order
	bytes *rate.Limiter
}

func newThrottle() *throttle { return &throttle{bytes: rate.NewLimiter(throttleRate, throttleBurst)} }

// take counts bytes, and returns how long to pause reading.
func (t *throttle) take(bytes int) (pause time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, most := time.Now(), t.bytes.Burst()
	for ; bytes > 0; bytes -= most { // ReserveN refuses more than a burst
		pause = t.bytes.ReserveN(now, min(bytes, most)).DelayFrom(now)
	}
	return pause
}

// wait counts bytes against the cluster's limit on a shared port, and pauses if it is exceeded.
func (c *Conn) wait(bytes int) {
	limit := c.port.throttle
	if c.beats {
		limit = c.port.beatThrottle
	}
	if limit == nil || c.inner {
		return
	}
	left := limit.take(bytes)
	if left == 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.port.done:
	}
}

// Throttle applies the rate limit of a shared port to a node API request. Requests are short, but cost
// more CPU time than their size suggests.
func Throttle(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*Conn); ok {
		c.wait(throttleRequest)
	}
}
