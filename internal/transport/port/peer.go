package port

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// MaxBody limits a request or reply of the node API in bytes.
const MaxBody = 4 << 20

// idleCalls is the number of idle API connections kept to one member. Each concurrent call beyond
// that costs a handshake, which during a transfer would prolong the outage.
const idleCalls = 16

// Context keys for the node ID and the process incarnation of a request's sender.
type (
	PeerIDKey   struct{}
	PeerBootKey struct{}
)

// BootFromContext returns the incarnation (identity.Incarnation.Boot) of the process that sent a request,
// or "".
func BootFromContext(ctx context.Context) string {
	boot, _ := ctx.Value(PeerBootKey{}).(string)
	return boot
}

// PeerFromContext returns the node ID of the member that sent a node API request.
func PeerFromContext(ctx context.Context) string {
	id, _ := ctx.Value(PeerIDKey{}).(string)
	return id
}

// ConnContext puts the peer's node ID into the context of its requests.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	if t, ok := conn.(*Conn); ok {
		ctx = context.WithValue(ctx, connKey{}, t)
		if r, ok := identity.ParseIncarnation(t.Run); ok && t.Peer != "" {
			ctx = context.WithValue(ctx, PeerBootKey{}, r.Boot)
		}
		return context.WithValue(ctx, PeerIDKey{}, t.Peer)
	}
	return ctx
}

// Client calls the node API of other members.
type Client struct {
	http *http.Client
	book *AddressBook // nil if the client calls by address only
}

// Client returns a client that calls members over this port's connections.
func (p *Port) Client() *Client {
	c := NewClient(p.Dial)
	c.book = &p.Book
	return c
}

// nodeHost is the suffix of the host in the URL of a call to a node. net/http pools connections by
// host, so the host names the node instead of its address.
const nodeHost = ".node" + noHost

// nodeOfHost returns the node that such a host names.
func nodeOfHost(address string) (id string, ok bool) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", false
	}
	return strings.CutSuffix(host, nodeHost)
}

// NewClient returns a client that connects with dial. It supports Call, but not CallNode.
func NewClient(dial func(ctx context.Context, proto, address string) (net.Conn, error)) *Client {
	return &Client{http: &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return dial(ctx, pki.ProtoAPI, address)
		},
		MaxIdleConnsPerHost: idleCalls,
		IdleConnTimeout:     5 * time.Minute,
		DisableCompression:  true,
	}}}
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Call posts in to a member and decodes the reply into out, which may be nil. A refusal is returned
// as a *state.Refusal.
func (c *Client) Call(ctx context.Context, address, path string, in, out any) error {
	return PostJSON(ctx, c.http, address, path, in, out)
}

// CallNode is like Call, but reaches the node id even if it has moved from address.
func (c *Client) CallNode(ctx context.Context, id, address, path string, in, out any) error {
	c.book.Heard(id, address)
	return postJSON(ctx, c.http, id+nodeHost, id, path, in, out)
}

// PostJSON is like Client.Call, with the given HTTP client.
func PostJSON(ctx context.Context, client *http.Client, address, path string, in, out any) error {
	return postJSON(ctx, client, address, address, path, in, out)
}

// postJSON is PostJSON to host. Errors name address instead.
func postJSON(ctx context.Context, client *http.Client, host, address, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("call %s: %w", address, err)
	}
	ctx, done := trackCall(ctx)
	defer done()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+host+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("call %s: %w", address, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("call %s: %w", address, unwrapURL(err))
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, MaxBody))
	if err != nil {
		return fmt.Errorf("call %s: %w", address, err)
	}
	if resp.StatusCode != http.StatusOK {
		var r state.Refusal
		if json.Unmarshal(answer, &r) == nil && r.Message != "" {
			return &r
		}
		return fmt.Errorf("call %s: the reply has status %s", address, resp.Status)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(answer, out); err != nil {
		return fmt.Errorf("call %s: cannot decode the reply: %w", address, err)
	}
	return nil
}

// unwrapURL drops the method and URL that net/http puts before its errors.
func unwrapURL(err error) error {
	var wrapped interface{ Unwrap() error }
	if errors.As(err, &wrapped) {
		if inner := wrapped.Unwrap(); inner != nil {
			return inner
		}
	}
	return err
}

// Answer writes a result or a refusal. Clients take the kind of refusal from the body, not from the
// HTTP status.
func Answer(w http.ResponseWriter, v any, err error) {
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		r, ok := errors.AsType[*state.Refusal](err)
		if !ok {
			r = &state.Refusal{Code: "error", Message: err.Error()}
		}
		w.WriteHeader(http.StatusConflict)
		v = r
	}
	if v == nil {
		v = struct{}{}
	}
	json.NewEncoder(w).Encode(v) // a failure means that the peer is gone
}

// Handle registers a typed handler for members' requests.
func Handle[T any](mux *http.ServeMux, path string, f func(ctx context.Context, in T) (any, error)) {
	HandleWithin(mux, path, MaxBody, f)
}

// HandleWithin registers a typed handler for requests of at most limit bytes.
func HandleWithin[T any](mux *http.ServeMux, path string, limit int64, f func(ctx context.Context, in T) (any, error)) {
	mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var in T
		body := http.MaxBytesReader(w, r.Body, limit)
		if err := json.NewDecoder(body).Decode(&in); err != nil {
			Answer(w, nil, state.Refuse(state.CodeBadRequest, "", "cannot read the request: %s", err))
			return
		}
		out, err := f(r.Context(), in)
		Answer(w, out, err)
	})
}
