package probe

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Limits for health checks. A load balancer opens a few short connections every few seconds. A
// client that holds many connections cannot block others, because the oldest connection is closed.
const (
	// maxConns is how many connections a port has at a time.
	maxConns = 64
	// connTime is how long a connection lasts at most.
	connTime = 5 * time.Second
	// maxHeader is how long the header of a request may be, in bytes; net/http adds 4096.
	maxHeader = 4096
	// acceptAgain is the pause after a failed accept, as when descriptors run out. The kernel keeps
	// completing handshakes meanwhile.
	acceptAgain = 100 * time.Millisecond
)

// owns is the body of the HTTP response.
const owns = "This node owns.\n"

// serve answers at a port until it is closed.
func serve(ln net.Listener, http bool) *listener {
	l := &listener{Listener: ln, served: make(chan struct{})}
	answer := serveTCP
	if http {
		answer = serveHTTP
	}
	go func() {
		defer close(l.served)
		answer(l)
	}()
	return l
}

// serveTCP accepts connections and lets the client close them.
func serveTCP(l net.Listener) {
	var all sync.WaitGroup
	defer all.Wait()
	defer l.Close() // and its connections
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		all.Go(func() {
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(connTime))
			_, _ = io.Copy(io.Discard, c) // whatever it says is right
		})
	}
}

// serveHTTP answers requests.
func serveHTTP(l net.Listener) {
	s := http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("Cache-Control", "no-store")
			_, _ = io.WriteString(w, owns)
		}),
		ReadTimeout: connTime, WriteTimeout: connTime, MaxHeaderBytes: maxHeader,
		ErrorLog: log.New(io.Discard, "", 0), // anyone can send nonsense
	}
	s.SetKeepAlivesEnabled(false)
	_ = s.Serve(l) // it ends when l is closed
}

// A listener limits the connections of a port and closes them with the port.
type listener struct {
	net.Listener
	served chan struct{} // closed when nothing accepts any more
	open   sync.WaitGroup

	mu     sync.Mutex
	closed bool
	conns  []*conn // oldest first
}

// ended reports whether other code has closed the port.
func (l *listener) ended() bool {
	select {
	case <-l.served:
		return true
	default:
		return false
	}
}

// close closes the connections and the port, and waits for their goroutines.
func (l *listener) close() {
	_ = l.Close()
	<-l.served
	l.open.Wait()
}

// Close closes the port after its connections, as the guard asks for.
func (l *listener) Close() error {
	l.mu.Lock()
	l.closed = true
	all := slices.Clone(l.conns)
	l.mu.Unlock()
	for _, c := range all {
		_ = c.Close()
	}
	return l.Listener.Close()
}

// Accept returns an error only when the port has been closed.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil, err
		case err != nil:
			time.Sleep(acceptAgain)
		default:
			return l.admit(c)
		}
	}
}

func (l *listener) admit(c net.Conn) (net.Conn, error) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		_ = c.Close()
		return nil, net.ErrClosed
	}
	var oldest *conn
	if len(l.conns) == maxConns {
		oldest = l.conns[0]
	}
	n := &conn{Conn: c, of: l}
	l.conns = append(l.conns, n)
	l.open.Add(1)
	l.mu.Unlock()
	if oldest != nil {
		_ = oldest.Close()
	}
	return n, nil
}

// A conn is a connection that its listener tracks until it is closed.
type conn struct {
	net.Conn
	of   *listener
	once sync.Once
}

func (c *conn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		c.of.mu.Lock()
		c.of.conns = slices.DeleteFunc(c.of.conns, func(o *conn) bool { return o == c })
		c.of.mu.Unlock()
		c.of.open.Done()
	})
	return err
}
