package cloud

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// margin is the lease time that must remain for a change to be sent. It covers the time between the
// lease check and the first byte on the wire. Leases last 18 ms to 9 s (270 ms by default) and the
// driver gets an update after each third, so an owner always sees at least 6 ms.
//
// No margin could cover the seconds that a cloud may take to execute a request. In that case the
// new owner's later request wins, or the new owner fixes the result after its next observe request.
const margin = 2 * time.Millisecond

// maxPause caps the retry delay that a provider can ask for.
const maxPause = 5 * time.Minute

// A gate passes requests that make changes only while the requester's lease lasts.
type gate struct {
	next  *http.Transport
	reads func(*http.Request) bool // as Maker.Reads

	mu    sync.Mutex
	pause map[lane]time.Duration // until when a host asked to be left alone, as boottime.Now
}

// A lane is a set of requests that wait together after a Retry-After. Providers have separate quotas
// for reads and changes, and a throttled routine check must not hold up a move.
type lane struct {
	host         string
	move, change bool
}

func (g *gate) laneOf(r *http.Request) lane {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead || r.Context().Value(harmlessKey{}) != nil || g.reads != nil && g.reads(r)
	return lane{r.URL.Host, moveOf(r.Context()) != nil, !reads}
}

type harmlessKey struct{}

// Harmless marks the context of a request that cannot change anything, whatever its method, so that
// it needs no lease. An example is an invalid change, whose refusal shows whether changes are permitted.
func Harmless(ctx context.Context) context.Context {
	return context.WithValue(ctx, harmlessKey{}, true)
}

func newGate(reads func(*http.Request) bool) *gate {
	return &gate{next: newTransport(), reads: reads, pause: make(map[lane]time.Duration)}
}

// newTransport returns a transport with one request at a time per connection (HTTP/1.1). Closing a
// connection makes the kernel discard unsent and unacknowledged data. A request that is cancelled
// at the end of the lease therefore cannot arrive after a partition heals.
func newTransport() *http.Transport {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	t := &http.Transport{
		Proxy: proxy,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if tcp, ok := c.(*net.TCPConn); ok {
				err = tcp.SetLinger(0)
			}
			return c, err
		},
		TLSHandshakeTimeout: 3 * time.Second,
		IdleConnTimeout:     time.Minute,
		MaxIdleConnsPerHost: 4,
		Protocols:           new(http.Protocols),
	}
	t.Protocols.SetHTTP1(true)
	return t
}

// proxy returns the environment's proxy, except for the metadata service, which is local.
func proxy(r *http.Request) (*url.URL, error) {
	if a, err := netip.ParseAddr(r.URL.Hostname()); err == nil && a.IsLinkLocalUnicast() || r.Context().Value(metadataKey{}) != nil {
		return nil, nil
	}
	return http.ProxyFromEnvironment(r)
}

// RoundTrip implements http.RoundTripper.
func (g *gate) RoundTrip(r *http.Request) (*http.Response, error) {
	if left := g.paused(g.laneOf(r)); left > 0 {
		return nil, refuse(r, &message.Error{
			Class: message.Throttled, RetryAfterMS: max(left.Milliseconds(), 1),
			Text: fmt.Sprintf("%s is rate limiting requests for another %s", r.URL.Host, left.Round(time.Second)),
		})
	}
	if !g.laneOf(r).change {
		return g.send(r)
	}
	permit, move := driver.PermitOf(r.Context()), moveOf(r.Context())
	if err := cmp.Or(permit.Check(margin), move.check()); err != nil {
		return nil, refuse(r, err)
	}
	// Connecting takes time, so check again afterwards. Closing the connection stops the request.
	trace := httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if permit.Check(margin) != nil {
			c.Conn.Close()
		}
	}}
	answer, err := g.send(r.WithContext(httptrace.WithClientTrace(r.Context(), &trace)))
	if err != nil {
		return nil, cmp.Or(permit.Check(margin), err)
	}
	return answer, nil
}

func refuse(r *http.Request, err error) error {
	if r.Body != nil {
		r.Body.Close()
	}
	return err
}

// send sends a request and honours Retry-After (RFC 9110 10.2.3).
func (g *gate) send(r *http.Request) (*http.Response, error) {
	answer, err := g.next.RoundTrip(r)
	if err != nil || answer.StatusCode != http.StatusTooManyRequests && answer.StatusCode != http.StatusServiceUnavailable {
		return answer, err
	}
	if wait := retryAfter(answer.Header.Get("Retry-After"), time.Now()); wait > 0 {
		g.mu.Lock()
		g.pause[g.laneOf(r)] = boottime.Now() + min(wait, maxPause)
		g.mu.Unlock()
	}
	return answer, nil
}

func (g *gate) paused(l lane) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pause[l] - boottime.Now()
}

// longestPause returns the longest remaining retry delay for moves, or for checks.
func (g *gate) longestPause(move bool) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	longest := time.Duration(0)
	for l, until := range g.pause {
		if l.move == move {
			longest = max(longest, until-boottime.Now())
		}
	}
	return longest
}

// retryAfter reads a Retry-After header: seconds or a date.
func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.Atoi(header); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return at.Sub(now)
	}
	return 0
}
