package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// balancerFile is the HAProxy of docs/recipes/haproxy.md with a certificate. Its arguments are the machine's name and the backend.
const balancerFile = `global
    user haproxy
    group haproxy
    nbthread 1
    maxconn 4000
    stats socket /run/haproxy-admin.sock level admin
defaults
    mode http
    option idle-close-on-response
    timeout connect 5s
    timeout client 1m
    timeout server 1m
listen web
    bind :80
    bind :443 ssl crt /etc/haproxy/site.pem
    http-request return content-type text/plain string %s if { path /whoami }
    server web1 %[2]v:8080
    server spare %[2]v:8080 backup
`

// NewCertificate is a line of shell that replaces the certificate of StartBalancer.
const NewCertificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -keyout - >/etc/haproxy/site.pem 2>/dev/null"

// StartBalancer enables Debian's haproxy.service on a machine, in front of the backend of Traffic.
func StartBalancer(ctx context.Context, m *netlab.Machine, backend netip.Addr) error {
	if err := m.WriteFile("/etc/haproxy/haproxy.cfg", fmt.Sprintf(balancerFile, m.Name, backend), 0o644); err != nil {
		return err
	}
	_, err := m.Must(ctx, NewCertificate+" && systemctl enable --quiet haproxy && systemctl restart haproxy")
	return err
}

const (
	// A download of Traffic takes 3 s.
	trafficChunks, trafficChunk, trafficChunkPause = 30, 16 << 10, 100 * time.Millisecond
	// trafficPause is between two requests of a client. trafficPatience outlasts the repetition of a lost SYN.
	trafficPause, trafficPatience = 50 * time.Millisecond, 2 * time.Second
)

// ServeTraffic runs the backend of Traffic on port 8080 of a host.
func ServeTraffic(on *netlab.Host) (stop func() error, err error) {
	var listener net.Listener
	if err := on.Do(func() (err error) {
		listener, err = net.Listen("tcp", ":8080")
		return err
	}); err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "backend") })
	mux.HandleFunc("/download", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(trafficChunks*trafficChunk))
		for range trafficChunks {
			if _, err := w.Write(make([]byte, trafficChunk)); err != nil || wait.Sleep(r.Context(), trafficChunkPause) != nil {
				return // the client reports it
			}
		}
	})
	server, ended := &http.Server{Handler: mux}, make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	return func() error {
		defer func() { <-ended }()
		return server.Close()
	}, nil
}

// Traffic is what the clients of a balancer saw: four with keep-alive connections, of which two use TLS, one that opens a
// connection for each request, and one that downloads. No client repeats a request.
type Traffic struct {
	Requests int
	Failures []error
}

// TrafficDuring runs the clients while f runs, and then waits for their last requests.
func TrafficDuring(from *netlab.Host, to netip.Addr, f func() error) (seen Traffic, err error) {
	plain, secure := netip.AddrPortFrom(to, 80), netip.AddrPortFrom(to, 443)
	ctx, stop := context.WithCancel(context.Background())
	var mu sync.Mutex
	var clients sync.WaitGroup
	finish := func() { stop(); clients.Wait() }
	defer finish() // a test may fail in f
	for _, c := range []trafficClient{
		{kind: "keep-alive", to: plain, path: "/", keeps: true}, {kind: "keep-alive", to: plain, path: "/", keeps: true},
		{kind: "keep-alive", to: secure, path: "/", keeps: true}, {kind: "keep-alive", to: secure, path: "/", keeps: true},
		{kind: "new", to: plain, path: "/"}, {kind: "download", to: plain, path: "/download", takes: trafficChunks * trafficChunkPause},
	} {
		clients.Go(func() {
			defer c.hangUp()
			for more := true; more; more = wait.Sleep(ctx, trafficPause) == nil {
				err := c.request(from)
				mu.Lock()
				if seen.Requests++; err != nil {
					seen.Failures = append(seen.Failures, fmt.Errorf("%s %s: %w", time.Now().UTC().Format("15:04:05.000"), c.kind, err))
				}
				mu.Unlock()
			}
		})
	}
	time.Sleep(5 * trafficPause) // until all have connected
	err = f()
	finish()
	return seen, err
}

type trafficClient struct {
	kind, path string
	to         netip.AddrPort
	keeps      bool
	takes      time.Duration
	conn       net.Conn
}

func (c *trafficClient) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func (c *trafficClient) request(from *netlab.Host) error {
	if c.conn == nil {
		if err := from.Do(func() (err error) {
			c.conn, err = net.DialTimeout("tcp", c.to.String(), trafficPatience)
			return err
		}); err != nil {
			return err
		}
		if c.to.Port() == 443 {
			c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true}) // each balancer signs its own certificate
		}
	}
	closes, err := c.exchange()
	if closes || err != nil || !c.keeps {
		c.hangUp()
	}
	return err
}

func (c *trafficClient) exchange() (closes bool, _ error) {
	if err := c.conn.SetDeadline(time.Now().Add(2*c.takes + trafficPatience)); err != nil {
		return true, err
	}
	if _, err := fmt.Fprintf(c.conn, "GET %s HTTP/1.1\r\nHost: site\r\n\r\n", c.path); err != nil {
		return true, err
	}
	response, err := http.ReadResponse(bufio.NewReader(c.conn), nil)
	if err != nil {
		return true, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return true, errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.Close, err
}
