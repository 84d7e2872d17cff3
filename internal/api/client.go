package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
)

// ErrNoDaemon means that nothing listens on the control socket.
var ErrNoDaemon = errors.New("no raftvip daemon is running here")

// ErrNoAnswer means that the daemon accepted the connection but did not answer in time.
var ErrNoAnswer = errors.New("the daemon does not answer")

// answerWithin limits how long a command waits for the daemon. Drills and moves take several
// seconds.
const answerWithin = 45 * time.Second

// statusWithin is the limit for requests that the daemon answers from memory.
const statusWithin = 5 * time.Second

// A Client talks to the daemon on a control socket.
type Client struct {
	// Progress, if not nil, receives each step that the daemon waits for during Call. It is called
	// on another goroutine.
	Progress func(step string)

	path string
	http *http.Client
}

// NewClient returns a client of the daemon on the socket at path. Nothing is
// connected yet.
func NewClient(path string) *Client { return NewClientOver(new(net.Dialer), path) }

// A Dialer opens connections, as a net.Dialer does.
type Dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// NewClientOver is NewClient with the given Dialer.
func NewClientOver(d Dialer, path string) *Client {
	return &Client{path: path, http: &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return d.DialContext(ctx, "unix", path) },
		DisableKeepAlives: true,
	}}}
}

// Call posts in and decodes the response into out. The error matches ErrNoDaemon if nothing
// listens, and fs.ErrPermission if the caller may not use the socket. It is a *state.Refusal if the
// daemon or the cluster refused the request.
func (c *Client) Call(ctx context.Context, path string, in, out any) error {
	within := answerWithin
	switch path {
	case PathStatus, PathHistory, PathVIPs, PathTokens:
		within = statusWithin
	case PathHookRun:
		within = 24 * time.Hour // a hook has no limit by default
	}
	if end, ok := ctx.Deadline(); ok {
		within = min(within, max(time.Until(end), 0))
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("call daemon: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://raftvip"+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("call daemon: %w", err)
	}
	if c.Progress != nil {
		req = askProgress(req, c.Progress)
	}
	resp, err := c.http.Do(req)
	if errors.Is(err, context.DeadlineExceeded) {
		return WithHint(fmt.Errorf("%w within %s (control socket %s)", ErrNoAnswer, display.Duration(within.Round(100*time.Millisecond)), c.path),
			"the daemon is frozen or short of CPU, and stops serving its addresses when its lease ends; check it with ps, or restart it")
	}
	if err != nil {
		return c.failed(err)
	}
	defer resp.Body.Close()
	return decodeAnswer(resp, out)
}

// failed translates the error of a request that got no response.
func (c *Client) failed(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w (control socket %s)", ErrNoDaemon, c.path)
	case errors.Is(err, fs.ErrPermission):
		return WithHint(fmt.Errorf("control socket %s: %w", c.path, fs.ErrPermission), HintNoAccess)
	}
	return fmt.Errorf("call daemon: %w", err)
}

// Text gets a plain-text response.
func (c *Client) Text(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, statusWithin)
	defer cancel()
	body, err := c.get(ctx, path)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, maxBody))
}

// get returns the body of a successful GET. The caller closes it.
func (c *Client) get(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://raftvip"+path, nil)
	if err != nil {
		return nil, fmt.Errorf("call daemon: %w", err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.failed(err)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, decodeAnswer(resp, nil)
	}
	return resp.Body, nil
}

// A Lease says until when this node owns a group.
type Lease struct {
	Group string `json:"group"`
	Owner bool   `json:"owner"`
	Term  uint64 `json:"term"`
	// End is when the lease expires unless it is renewed, in seconds since boot as in /proc/uptime.
	// It is 0 if this node is not the owner.
	End float64 `json:"lease_end"`
	// Unfenced is true in a pair under the tie-breaker lan. The Term of a stand-in is no fencing token.
	Unfenced bool `json:"unfenced,omitempty"`
}

// Leases calls f with the lease of a group when ownership begins or ends, and as the lease is
// renewed. The group may be "" if there is only one. Leases returns when ctx ends, or with an error
// that matches ErrNoDaemon when the daemon closes the stream.
func (c *Client) Leases(ctx context.Context, group string, f func(Lease)) error {
	body, err := c.get(ctx, PathLease+"?group="+url.QueryEscape(group))
	if err != nil {
		return err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		var l Lease
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("read answer: %w", err)
		}
		f(l)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return ErrNoDaemon // the daemon closed the stream
}

// WithHint adds to an error what the operator should do next.
func WithHint(err error, hint string) error {
	if err == nil {
		return nil
	}
	return &hinted{err, hint}
}

type hinted struct {
	error
	hint string
}

func (h *hinted) Unwrap() error { return h.error }

// HintOf returns what the operator should do about an error, or "".
func HintOf(err error) string {
	if h, ok := errors.AsType[*hinted](err); ok {
		return h.hint
	}
	if r, ok := errors.AsType[*state.Refusal](err); ok {
		return r.Hint
	}
	return ""
}
