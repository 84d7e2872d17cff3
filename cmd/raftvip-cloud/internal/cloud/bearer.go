package cloud

import (
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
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
