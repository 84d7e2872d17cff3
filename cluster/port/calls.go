package port

import (
	"context"
	"net/http/httptrace"
	"sync"
)

// callState lets a dialled node API connection be replaced without failing the call that it carries.
// Most calls change something, so the caller cannot simply repeat one whose reply was lost.
type callState struct {
	mu sync.Mutex
	// running can briefly be 2: net/http reuses a connection before the previous call has returned.
	running int
	// unused is set until the first call. net/http repeats a call that finds its connection closed,
	// but not if it has just dialled that connection.
	unused  bool
	retired bool
}

// changeCalls applies a change, and closes the connection if it is then retired and idle.
func (c *Conn) changeCalls(change func(*callState)) {
	s := &c.calls
	s.mu.Lock()
	defer s.mu.Unlock()
	if change(s); s.retired && s.running == 0 && !s.unused {
		c.Abort()
	}
}

// retire closes the connection as soon as no call needs it.
func (c *Conn) retire() { c.changeCalls(func(s *callState) { s.retired = true }) }

// trackCall returns the context for one HTTP request, and a function to call after its reply.
func trackCall(ctx context.Context) (context.Context, func()) {
	var used *Conn
	done := func() {
		if used != nil {
			used.changeCalls(func(s *callState) { s.running-- })
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		done() // net/http may be repeating the call
		if used, _ = got.Conn.(*Conn); used != nil {
			used.changeCalls(func(s *callState) { s.running, s.unused = s.running+1, false })
		}
	}}), done
}
