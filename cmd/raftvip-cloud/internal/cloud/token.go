package cloud

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"golang.org/x/oauth2"

	"github.com/raftvip/raftvip/internal/announce/message"
)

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
