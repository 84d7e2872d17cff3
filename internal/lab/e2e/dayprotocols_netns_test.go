package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A protocol is how the clients of an ordinary day talk to its server.
type protocol interface {
	port() uint16
	short(via dialer, patience time.Duration) error
	slow(dialer) error
	upload(dialer) error
	keepAlive(dialer) (session, error)
	// stream opens a websocket, or what the server has in its place.
	stream(dialer) (session, error)
	// slowDown makes the answers of one machine take seconds, and returns when that is over.
	slowDown(*day, *netlab.Machine) error
}

// uploadParts is in how many parts of one byte an upload is sent.
const uploadParts = 10

// once opens a connection for one request.
func (d dialer) once(patience time.Duration, request func(net.Conn) error) error {
	conn, err := d.dial(patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	return request(conn)
}

// trickle sends the head of a request, and then its body over the time of slowRequest.
func trickle(conn net.Conn, head string) error {
	_, err := io.WriteString(conn, head)
	for i := 0; i < uploadParts && err == nil; i++ {
		time.Sleep(slowRequest / uploadParts)
		_, err = io.WriteString(conn, "x")
	}
	return err
}

// converse sends a text, and wants a line that begins with another.
func converse(conn net.Conn, text, want string) error {
	if _, err := io.WriteString(conn, text); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && !strings.HasPrefix(line, want) {
		return fmt.Errorf("the answer is %q", line)
	}
	return err
}

// conversation is the session in which each exchange is the same.
func conversation(conn net.Conn, text, want string) session {
	return session{conn, func() error {
		return errors.Join(conn.SetDeadline(time.Now().Add(longPatience)), converse(conn, text, want))
	}}
}

// web is HTTP through a proxy to a dayBackend.
type web struct{}

const webHeaders, webOK = " HTTP/1.1\r\nHost: lb\r\nConnection: close\r\n", "HTTP/1.1 200 "

func (web) port() uint16 { return 80 }

func (web) short(via dialer, patience time.Duration) error {
	return via.once(patience, func(c net.Conn) error { return converse(c, "GET /"+webHeaders+"\r\n", webOK) })
}

func (web) slow(via dialer) error {
	return via.once(longPatience, func(c net.Conn) error { return converse(c, "GET /slow"+webHeaders+"\r\n", webOK) })
}

func (web) upload(via dialer) error {
	return via.once(longPatience, func(c net.Conn) error {
		return errors.Join(trickle(c, fmt.Sprintf("POST /%sContent-Length: %d\r\n\r\n", webHeaders, uploadParts)), converse(c, "", webOK))
	})
}

// A webPool reconnects by itself when the server closes a connection in good order.
type webPool struct{ *http.Client }

func (p webPool) Close() error { p.CloseIdleConnections(); return nil }

func (web) keepAlive(via dialer) (session, error) {
	pool := webPool{&http.Client{Timeout: longPatience, Transport: &http.Transport{DialContext: via.lasting}}}
	return session{pool, func() error {
		response, err := pool.Get("http://" + via.String())
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode == http.StatusOK {
			return err
		}
		return fmt.Errorf("%w: %s", errRefusal, response.Status)
	}}, nil
}

func (web) stream(via dialer) (session, error) {
	config, err := websocket.NewConfig("ws://lb/echo", "http://lb")
	if err != nil {
		return session{}, err
	}
	conn, err := via.dial(longPatience)
	if err != nil {
		return session{}, err
	}
	socket, err := websocket.NewClient(config, conn)
	if err != nil {
		return session{}, errors.Join(err, conn.Close())
	}
	return session{conn, conversation(socket, "ping\n", "ping").exchange}, nil
}

func (web) slowDown(d *day, m *netlab.Machine) error {
	d.backend.mu.Lock()
	d.backend.slowUntil[m.Host.Addr4(netlab.Front)] = time.Now().Add(eventLasts)
	d.backend.mu.Unlock()
	time.Sleep(eventLasts + slowPage)
	return nil
}

// slowPage is how long a slow backend takes.
const slowPage = 4 * time.Second

// A dayBackend is the web server behind the proxies.
type dayBackend struct {
	mu        sync.Mutex
	slowUntil map[netip.Addr]time.Time // by proxy
}

func startDayBackend(t *testing.T, on *netlab.Host) *dayBackend {
	b := &dayBackend{slowUntil: make(map[netip.Addr]time.Time)}
	mux := http.NewServeMux()
	mux.Handle("/", b)
	mux.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { time.Sleep(slowRequest) })
	mux.Handle("/echo", websocket.Handler(echoMessages))
	serveBackend(t, on, mux)
	return b
}

func echoMessages(c *websocket.Conn) {
	for text := ""; c.SetDeadline(time.Now().Add(2*longPatience)) == nil; {
		if websocket.Message.Receive(c, &text) != nil || websocket.Message.Send(c, text) != nil {
			return // the client reports it
		}
	}
}

func (b *dayBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	b.mu.Lock()
	until := b.slowUntil[netip.MustParseAddrPort(r.RemoteAddr).Addr()]
	b.mu.Unlock()
	time.Sleep(min(time.Until(until), slowPage))
}

// resp is the protocol of Redis.
type resp struct{}

func (resp) port() uint16 { return 6379 }

func (resp) short(via dialer, patience time.Duration) error {
	return via.once(patience, func(c net.Conn) error { return converse(c, "INCR hits\r\n", ":") })
}

func (resp) slow(via dialer) error {
	return via.once(longPatience, func(c net.Conn) error {
		return converse(c, fmt.Sprintf("BLPOP empty %g\r\n", slowRequest.Seconds()), "*-1")
	})
}

func (resp) upload(via dialer) error {
	return via.once(longPatience, func(c net.Conn) error { return errors.Join(trickle(c, "SET upload "), converse(c, "\r\n", "+OK")) })
}

func (r resp) keepAlive(via dialer) (session, error) { return r.stream(via) }

func (resp) stream(via dialer) (session, error) {
	conn, err := via.dial(longPatience)
	return conversation(conn, "PING\r\n", "+PONG"), err
}

// slowDown runs a long command.
func (resp) slowDown(d *day, m *netlab.Machine) error {
	return d.enter(m, fmt.Sprint("redis-cli debug sleep ", slowPage.Seconds()))
}
