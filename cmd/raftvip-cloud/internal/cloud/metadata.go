package cloud

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/raftvip/raftvip/internal/announce/message"
)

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
