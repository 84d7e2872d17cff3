package bucket

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/register/redial"
)

const (
	// proven is how long after its last answer a connection is trusted with a write.
	proven = time.Second
	// maxIdle limits the connections that stay open.
	maxIdle = 4
	// maxBody limits the bytes that are read of a response.
	maxBody = 64 << 10
)

// A pool has the idle connections. Unlike an http.Transport it can open one without a request. It
// follows no redirect, which would take the credentials elsewhere.
type pool struct {
	ca     string // file with the authorities, or ""
	dialer redial.Dialer

	mu   sync.Mutex
	idle []*conn // the most recently used is last
}

type conn struct {
	*http.ClientConn
	host      string
	rtt       time.Duration // of the last exchange
	lastReply time.Time
}

// read sends a request that may be repeated.
func (p *pool) read(r *http.Request) (response, error) {
	c := p.acquire(r.URL, time.Time{})
	if c == nil {
		return p.send(nil, r)
	}
	return redial.Hedge(r.Context(), redial.Patience(c.rtt),
		func(ctx context.Context) (response, error) { return p.send(c, r.Clone(ctx)) },
		func(ctx context.Context) (response, error) { return p.send(nil, r.Clone(ctx)) })
}

// write sends a request once: a repetition could find the object that the first attempt created.
func (p *pool) write(r *http.Request) (response, error) {
	return p.send(p.acquire(r.URL, time.Now().Add(-proven)), r)
}

// warm keeps two connections open, because a claim reads two cells at once.
func (p *pool) warm(ctx context.Context, to *url.URL) error {
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(c *conn) bool { return c.Err() != nil })
	missing := 2 - len(p.idle)
	p.mu.Unlock()
	for range missing {
		c, err := p.dial(ctx, to)
		if err != nil {
			return err
		}
		p.put(c)
	}
	return nil
}

// send uses c, or a new connection if c is nil.
func (p *pool) send(c *conn, r *http.Request) (_ response, err error) {
	if c == nil {
		if c, err = p.dial(r.Context(), r.URL); err != nil {
			return response{}, err
		}
	}
	began := time.Now()
	a, err := c.RoundTrip(r)
	var body []byte
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(a.Body, maxBody))
		a.Body.Close()
	}
	if err != nil {
		c.Close()
		return response{}, fmt.Errorf("request to %s: %w", r.URL.Host, err)
	}
	c.rtt, c.lastReply = time.Since(began), time.Now()
	if a.Close {
		c.Close()
	} else {
		p.put(c)
	}
	return response{a.StatusCode, a.Header, body}, nil
}

// acquire returns an idle connection that has answered after since, or nil.
func (p *pool) acquire(to *url.URL, since time.Time) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range slices.Backward(p.idle) {
		if c.host == to.Host && c.Err() == nil && c.lastReply.After(since) {
			p.idle = slices.Delete(p.idle, i, i+1)
			return c
		}
	}
	return nil
}

func (p *pool) put(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle = append(p.idle, c); len(p.idle) > maxIdle {
		p.idle[0].Close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.Close()
	}
	p.idle = nil
}

func (p *pool) dial(ctx context.Context, to *url.URL) (*conn, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: p.dialer.DialContext, TLSClientConfig: &tls.Config{}}
	if p.ca != "" {
		pem, err := os.ReadFile(p.ca)
		if err != nil {
			return nil, fmt.Errorf("read the certificate authorities: %w", err)
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM format", p.ca)
		}
	}
	port := "443"
	if to.Scheme == "http" {
		port = "80"
	}
	began := time.Now()
	c, err := transport.NewClientConn(ctx, to.Scheme, net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), port)))
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return nil, fmt.Errorf("connect to %s: %w; name the authority's file with ca in the register block", to.Host, err)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", to.Host, err)
	}
	return &conn{c, to.Host, time.Since(began), time.Now()}, nil
}
