package cloud

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// tokenTimeout limits a request for a token. The oauth2 package passes no context to it.
const tokenTimeout = 5 * time.Second

// WithTokens returns a client that sends a bearer token with each request. If the API refuses a
// token, the client gets a new source from login and repeats the request once.
func WithTokens(client *http.Client, login func(*http.Client) (oauth2.TokenSource, error)) (*http.Client, error) {
	b := &bearer{plain: &http.Client{Transport: client.Transport, Timeout: tokenTimeout}, login: login}
	return &http.Client{Transport: b}, b.renew()
}

type bearer struct {
	plain  *http.Client
	login  func(*http.Client) (oauth2.TokenSource, error)
	tokens atomic.Pointer[oauth2.TokenSource]
}

func (b *bearer) renew() error {
	tokens, err := b.login(b.plain)
	if err == nil {
		b.tokens.Store(&tokens)
	}
	return err
}

// RoundTrip implements http.RoundTripper, for the requests of SendJSON.
func (b *bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.send(r.Clone(r.Context()))
	if err != nil || answer.StatusCode != http.StatusUnauthorized {
		return answer, err
	}
	answer.Body.Close()
	again := r.Clone(r.Context())
	if err = b.renew(); err == nil && r.GetBody != nil {
		again.Body, err = r.GetBody()
	}
	if err != nil {
		return nil, err
	}
	return b.send(again)
}

func (b *bearer) send(r *http.Request) (*http.Response, error) {
	if err := Authorize(r, *b.tokens.Load()); err != nil {
		return nil, refuse(r, err)
	}
	return b.plain.Transport.RoundTrip(r)
}

// MachineToken returns a source of tokens for this machine's role. It reads them from the metadata
// service at url, in the format of RFC 6749 5.1, and caches them until they expire.
func MachineToken(client *http.Client, url string, header http.Header) oauth2.TokenSource {
	return oauth2.ReuseTokenSource(nil, machineToken{client, url, header})
}

type machineToken struct {
	client *http.Client
	url    string
	header http.Header
}

// Token implements oauth2.TokenSource.
func (m machineToken) Token() (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	const attempt = "get a token for the role of this machine"
	b, err := Metadata(ctx, m.client, m.url, m.header)
	if err != nil {
		return nil, Fault(attempt, err, message.Auth)
	}
	var t struct {
		AccessToken string      `json:"access_token"`
		ExpiresIn   json.Number `json:"expires_in"` // seconds; Azure has a string
		ExpiresOn   json.Number `json:"expires_on"` // Unix time; only Azure has it
	}
	if err := json.Unmarshal(b, &t); err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	// Azure hands out cached tokens, and defines expires_in from the time of issue.
	if on, err := t.ExpiresOn.Int64(); err == nil {
		return &oauth2.Token{AccessToken: t.AccessToken, Expiry: time.Unix(on, 0)}, nil
	}
	seconds, err := t.ExpiresIn.Int64()
	if err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	return &oauth2.Token{AccessToken: t.AccessToken, Expiry: time.Now().Add(time.Duration(seconds) * time.Second)}, nil
}

// TokenClient returns a client with which a register gets its tokens. It has no gate, because a
// node uses the register exactly when it has no lease.
func TokenClient() *http.Client {
	return &http.Client{Transport: newTransport(), Timeout: tokenTimeout}
}

// Authorize adds a bearer token to a request.
func Authorize(r *http.Request, tokens oauth2.TokenSource) error {
	token, err := tokens.Token()
	if err != nil {
		return err
	}
	token.SetAuthHeader(r)
	return nil
}
