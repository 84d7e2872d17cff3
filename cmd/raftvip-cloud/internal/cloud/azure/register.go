package azure

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// Register returns the register in a container of Blob Storage
// (https://learn.microsoft.com/rest/api/storageservices/put-blob).
func Register(at register.Location, local register.Local) register.Store {
	client := cloud.TokenClient()
	return bucket.New(local, func(_ context.Context, credentials string) (bucket.Service, error) {
		tokens, err := tokenSource(client, message.Cloud{Credentials: credentials, Metadata: local.Metadata}, "https://storage.azure.com")
		return bucket.Service{
			URL:      cmp.Or(local.Endpoint, "https://"+at.Name+".blob.core.windows.net") + "/" + at.Path,
			IfAbsent: http.Header{"If-None-Match": {"*"}, "X-Ms-Blob-Type": {"BlockBlob"}},
			Absent:   "BlobNotFound", Permissions: "the role Storage Blob Data Contributor on the container",
			Sign: func(r *http.Request, _ []byte) error {
				r.Header.Set("X-Ms-Version", "2023-11-03")
				r.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
				return cloud.Authorize(r, tokens)
			},
		}, err
	})
}
