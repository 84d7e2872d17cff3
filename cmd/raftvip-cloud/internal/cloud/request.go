package cloud

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// maxAnswer bounds the answer of a provider in bytes.
const maxAnswer = 64 << 20

// SendJSON sends a request with in as its JSON body, or with no body if in is nil. It returns the
// response and its body, whatever the status.
func SendJSON(ctx context.Context, client *http.Client, attempt, method, url string, header http.Header, in any) (*http.Response, []byte, error) {
	var content io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return nil, nil, Fault(attempt, err, message.Config)
		}
		content = bytes.NewReader(b)
	}
	r, err := http.NewRequestWithContext(ctx, method, url, content)
	if err != nil {
		return nil, nil, Fault(attempt, err, message.Config)
	}
	if header != nil {
		r.Header = header.Clone()
	}
	r.Header.Set("Content-Type", "application/json")
	return Send(client, attempt, r)
}

// Send sends a request, and returns the response and its body, whatever the status.
func Send(client *http.Client, attempt string, r *http.Request) (*http.Response, []byte, error) {
	answer, err := client.Do(r)
	if err != nil {
		return nil, nil, Fault(attempt, err, message.Retryable)
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return nil, nil, Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
	}
	return answer, b, nil
}

// metadataKey marks the context of a request that must not go through a proxy.
type metadataKey struct{}

// Metadata reads url from the cloud's instance metadata service. header may be nil.
func Metadata(ctx context.Context, client *http.Client, url string, header http.Header) ([]byte, error) {
	const attempt = "read the metadata of this machine"
	r, err := http.NewRequestWithContext(context.WithValue(ctx, metadataKey{}, true), http.MethodGet, url, nil)
	if err != nil {
		return nil, Fault(attempt, err, message.Config)
	}
	r.Header = header.Clone()
	answer, err := client.Do(r)
	if err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(io.LimitReader(answer.Body, 1<<20))
	if err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	if answer.StatusCode != http.StatusOK {
		class := message.Retryable // also for 404, which the service answers while it is updated
		if answer.StatusCode == http.StatusBadRequest {
			class = message.Config
		}
		return nil, Fault(attempt, fmt.Errorf("%s answers %s %.300s", url, answer.Status, b), class)
	}
	return b, nil
}
