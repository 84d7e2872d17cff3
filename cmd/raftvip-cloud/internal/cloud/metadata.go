package cloud

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Metadata reads url from the cloud's instance metadata service. header may be nil.
func Metadata(ctx context.Context, client *http.Client, url string, header http.Header) ([]byte, error) {
	const attempt = "read the metadata of this machine"
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, Fault(attempt, err, message.Config)
	}
	r.Header = header.Clone()
	answer, err := client.Do(r)
	if err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, Fault(attempt, fmt.Errorf("%s answers %s", url, answer.Status), message.Retryable)
	}
	b, err := io.ReadAll(io.LimitReader(answer.Body, 1<<20))
	if err != nil {
		return nil, Fault(attempt, err, message.Retryable)
	}
	return b, nil
}
