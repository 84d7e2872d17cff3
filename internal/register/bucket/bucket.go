// Package bucket keeps the cells of a register as objects, which it creates with a conditional PUT.
// It has what S3, Azure Blob Storage and Google Cloud Storage share.
package bucket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/redial"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Service describes one provider's bucket.
type Service struct {
	// URL is the prefix of the objects.
	URL string
	// IfAbsent has the headers with which a PUT fails if the object exists.
	IfAbsent http.Header
	// Absent is the error code for a missing object, as opposed to a missing bucket.
	Absent string
	// Permissions names what the credentials must allow.
	Permissions string
	// Sign adds credentials to a request.
	Sign func(r *http.Request, body []byte) error
}

// A Describer returns the service for a credentials file, or for the machine's role if that is "".
type Describer func(ctx context.Context, credentials string) (Service, error)

// A Store implements register.Store.
type Store struct {
	local    register.Local
	describe Describer
	pool     pool

	mu      sync.Mutex
	service *Service
	read    fs.FileInfo // of the credentials in service; nil for the machine's role
}

// New returns a store. It calls describe again whenever the credentials file changes.
func New(local register.Local, describe Describer) *Store {
	return &Store{local: local, describe: describe, pool: pool{ca: local.CA}}
}

func (s *Store) current(ctx context.Context) (*Service, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	file := s.local.CredentialsFile()
	now, err := os.Stat(file)
	if file != "" && err != nil {
		return nil, fmt.Errorf("read credentials: %w", err)
	}
	unchanged := now == nil && s.read == nil || os.SameFile(now, s.read) && now.ModTime().Equal(s.read.ModTime()) && now.Size() == s.read.Size()
	if s.service == nil || !unchanged {
		service, err := s.describe(ctx, file)
		if err != nil {
			return nil, err
		}
		s.service, s.read = &service, now
	}
	return s.service, nil
}

// Run keeps connections open and the token valid. It sends no request to the bucket.
func (s *Store) Run(ctx context.Context) error {
	defer s.pool.close()
	redial.Keep(ctx, func(ctx context.Context) error {
		_, r, err := s.request(ctx, http.MethodGet, "", nil)
		if err != nil {
			return err
		}
		return s.pool.warm(ctx, r.URL)
	})
	return nil
}

func (s *Store) request(ctx context.Context, method, cell string, body []byte) (*Service, *http.Request, error) {
	service, err := s.current(ctx)
	if err != nil {
		return nil, nil, err
	}
	at, err := url.JoinPath(service.URL, cell)
	if err != nil {
		return nil, nil, err
	}
	// The suffix lets "a" and "a/b" both be cells on servers that keep objects as files.
	r, err := http.NewRequestWithContext(ctx, method, at+".cell", bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Cache-Control", "no-cache")
	if method == http.MethodPut {
		r.Header.Set("Content-Type", "text/plain")
		maps.Copy(r.Header, service.IfAbsent)
	}
	if err := service.Sign(r, body); err != nil {
		return nil, nil, fmt.Errorf("%w; give the machine a role, or put valid credentials into %s", err, cmp.Or(s.local.Credentials, register.DefaultCredentials))
	}
	return service, r, nil
}

// repeats is how often a request is repeated after a server's passing error.
const repeats = 3

// exchange sends a request. A PUT that has taken effect despite an error finds its own object when it
// is repeated, and the caller then reads the value.
func (s *Store) exchange(ctx context.Context, method, cell string, body []byte, send func(*http.Request) (response, error)) (*Service, response, error) {
	for i := 0; ; i++ {
		service, r, err := s.request(ctx, method, cell, body)
		if err != nil {
			return nil, response{}, err
		}
		a, err := send(r)
		if err != nil || !a.passing() || i == repeats || wait.Sleep(ctx, 5*time.Millisecond<<(2*i)) != nil {
			return service, a, err
		}
	}
}

// Read implements register.Store.
func (s *Store) Read(ctx context.Context, cell string) (string, bool, error) {
	switch service, a, err := s.exchange(ctx, http.MethodGet, cell, nil, s.pool.read); {
	case err != nil:
		return "", false, err
	case a.status == http.StatusOK:
		value, err := register.Decode(a.body)
		return value, true, err
	case a.status == http.StatusNotFound && a.code() == service.Absent:
		return "", false, nil
	default:
		return "", false, s.refused(service, a)
	}
}

// Create implements register.Store.
func (s *Store) Create(ctx context.Context, cell, value string) (bool, error) {
	for pause := 5 * time.Millisecond; ; pause *= 2 {
		service, a, err := s.exchange(ctx, http.MethodPut, cell, register.Encode(value), s.pool.write)
		if err != nil {
			return false, err
		}
		switch a.status {
		case http.StatusOK, http.StatusCreated:
			return true, nil
		case http.StatusPreconditionFailed, http.StatusConflict, http.StatusTooManyRequests:
			// The write has lost against another, which may itself have failed.
			if _, found, err := s.Read(ctx, cell); found || err != nil {
				return false, err
			}
		default:
			return false, s.refused(service, a)
		}
		if wait.Sleep(ctx, pause) != nil {
			return false, s.refused(service, a)
		}
	}
}

// refused returns the error for a response, and drops a token that the server no longer accepts.
func (s *Store) refused(service *Service, a response) error {
	if a.status == http.StatusUnauthorized || a.status == http.StatusForbidden {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.service = nil
	}
	return a.refusal(service.Permissions)
}

// A response is a server's complete answer.
type response struct {
	status int
	header http.Header
	body   []byte
}

// code returns the provider's error code, or "". The rest of the body is never shown, because
// servers repeat keys and tokens in it.
func (r response) code() string {
	var problem struct{ Code string }
	if xml.Unmarshal(r.body, &problem) != nil {
		return ""
	}
	return problem.Code
}

// passing reports whether the status is one with which providers ask for a retry.
func (r response) passing() bool {
	return r.status == http.StatusTooManyRequests || r.status >= 500 && r.status <= 504 && r.status != http.StatusNotImplemented
}

// refusal turns an error response into an error that says what to do.
func (r response) refusal(permissions string) error {
	text := strings.TrimSpace(fmt.Sprintf("the server answers %d %s %.60s", r.status, http.StatusText(r.status), r.code()))
	region := r.header.Get("X-Amz-Bucket-Region")
	switch {
	case r.code() == "RequestTimeTooSkewed":
		text += "; set the node's clock"
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden:
		text += "; the node's credentials must be valid and have " + permissions
	case r.status == http.StatusNotFound:
		text += "; create the bucket or container, or correct the location"
	case r.status == http.StatusNotImplemented:
		text += "; a register needs a server with conditional writes"
	case region != "" && r.status <= http.StatusBadRequest:
		text += "; set region=" + region + " in the location"
	case r.status/100 == 3 || r.code() == "AuthorizationHeaderMalformed":
		text += "; check the region and the endpoint"
	}
	return errors.New(text)
}
