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
