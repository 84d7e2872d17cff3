// Package cloudfake has fake cloud APIs for tests. They follow the providers' documentation, and a
// test can make them slow, stale or unreliable.
package cloudfake

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Faults are what a cloud does wrong. The zero value is one at its best. A change is a request that
// is neither GET nor HEAD, nor a login.
type Faults struct {
	Latency time.Duration // before each answer
	Deny    bool          // credentials are refused
	OnlyGet bool          // credentials allow GET and HEAD, and nothing else

	Throttle   int           // so many changes are refused as one too many
	RetryAfter time.Duration // what the cloud says then, in whole seconds; 0: nothing

	ThrottleReads bool   // the quota for reads is used up, and that for changes is not
	Busy          int    // so many changes are refused, as another operation is still running
	Forbid        string // a permission that the role lacks, in the provider's words

	Hang  int  // so many changes are neither carried out nor answered
	Lose  int  // so many changes are carried out, and answered with an internal error
	Abort bool // a change is accepted, and has no effect; AWS has that for private addresses

	// Steps is how often one has to ask for a change that goes on after its answer until it is over;
	// less than 0: it never is.
	Steps int
	// Delay is how long such a change goes on, however often one asks. AWS and Hetzner have it.
	Delay time.Duration
	Stale int // so many reads are answered as they were before
}

// A Cloud is what the fakes have in common. It is an http.Handler.
type Cloud struct {
	mux       http.ServeMux
	metadata  string                   // the path below which a machine asks for itself; that has no faults
	reads     func(*http.Request) bool // a request that is no change, whatever its method; nil: there is none
	throttled answer
	busy      answer
	fail      func(status int, code, text string) answer // nil: failed

	mu      sync.Mutex // held while a request is carried out, so it is that of the fake's state too
	faults  Faults
	changes int
	before  map[string]answer // to reads, by URL
}

// Set replaces the faults.
func (c *Cloud) Set(f Faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = f
}

// Changes is how many changes were carried out.
func (c *Cloud) Changes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changes
}

// handle has f answer requests of a pattern of http.ServeMux.
func (c *Cloud) handle(pattern string, f func(*http.Request) answer) {
	c.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, f) })
}

// ServeHTTP implements http.Handler.
func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.mux.ServeHTTP(w, r) }

// serve answers as the faults want it, or has f carry a request out.
func (c *Cloud) serve(w http.ResponseWriter, r *http.Request, f func(*http.Request) answer) {
	body, err := io.ReadAll(r.Body) // the end of the connection is seen only then
	if err != nil {
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	c.mu.Lock()
	latency := c.faults.Latency
	c.mu.Unlock()
	select {
	case <-time.After(latency):
	case <-r.Context().Done():
		return
	}
	c.mu.Lock()
	a, hangs := c.answer(r, f)
	c.mu.Unlock()
	if hangs {
		<-r.Context().Done()
		return
	}
	a.send(w)
}

// answer is called with mu held.
func (c *Cloud) answer(r *http.Request, f func(*http.Request) answer) (a answer, hangs bool) {
	if c.metadata != "" && strings.HasPrefix(r.URL.Path, c.metadata) {
		return f(r), false
	}
	spend := func(n *int) bool {
		ok := *n > 0
		if ok {
			*n--
		}
		return ok
	}
	if c.faults.Deny {
		return c.failed(http.StatusUnauthorized, "unauthorized", "the credentials are wrong"), false
	}
	get := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !get && c.faults.OnlyGet {
		return c.failed(http.StatusForbidden, "forbidden", "the credentials do not allow that"), false
	}
	if get || c.reads != nil && c.reads(r) {
		if c.faults.ThrottleReads {
			return c.throttle(), false
		}
		url := r.URL.String() + r.Form.Encode()
		if a, ok := c.before[url]; ok && spend(&c.faults.Stale) {
			return a, false
		}
		a = f(r)
		if c.before == nil {
			c.before = make(map[string]answer)
		}
		c.before[url] = a
		return a, false
	}
	switch {
	case spend(&c.faults.Throttle):
		return c.throttle(), false
	case spend(&c.faults.Busy):
		return c.busy, false
	case spend(&c.faults.Hang):
		return answer{}, true
	}
	a = f(r)
	if a.status >= http.StatusBadRequest {
		return a, false
	}
	c.changes++
	if spend(&c.faults.Lose) {
		a = c.failed(http.StatusInternalServerError, "server_error", "something went wrong")
	}
	return a, false
}

func (c *Cloud) throttle() answer {
	a := c.throttled
	if c.faults.RetryAfter > 0 {
		a.header = http.Header{"Retry-After": {strconv.Itoa(int(c.faults.RetryAfter.Seconds()))}}
	}
	return a
}

// An answer is one that is not sent yet.
type answer struct {
	status int
	header http.Header
	body   []byte
}

func (a answer) send(w http.ResponseWriter) {
	maps.Copy(w.Header(), a.header)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(a.status)
	_, _ = w.Write(a.body)
}

// object is a JSON object.
type object = map[string]any

// says is an answer with a body of JSON.
func says(status int, body any) answer {
	b, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	return answer{status: status, body: b}
}

// text is an answer with a body as it is.
func text(status int, body string) answer { return answer{status: status, body: []byte(body)} }

func ok(body any) answer { return says(http.StatusOK, body) }

func (c *Cloud) failed(status int, code, text string) answer {
	if c.fail != nil {
		return c.fail(status, code, text)
	}
	return failed(status, code, text)
}

// failed is an error in the form that several clouds use.
func failed(status int, code, text string) answer {
	return says(status, object{"code": code, "message": text, "error": object{"code": code, "message": text}})
}

// read reads the JSON body of a request; what is not there stays as it is.
func read(r *http.Request, into any) { _ = json.NewDecoder(r.Body).Decode(into) }

// destinationName is how Holders names the destination of a route: an address, or a wider prefix.
func destinationName(prefix string) string {
	if p := netip.MustParsePrefix(prefix); p.IsSingleIP() {
		return p.Addr().String()
	}
	return prefix
}
