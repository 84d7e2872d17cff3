package gcp

import (
	"cmp"
	"context"
	"net/http"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// Register returns the register in a bucket of Cloud Storage. It uses the XML API, whose
// If-None-Match applies only to reads (https://cloud.google.com/storage/docs/request-preconditions).
func Register(at register.Location, local register.Local) register.Store {
	client := cloud.TokenClient()
	return bucket.New(local, func(_ context.Context, credentials string) (bucket.Service, error) {
		tokens, err := tokenSource(client, credentials, local.Metadata, "https://www.googleapis.com/auth/devstorage.read_write")
		return bucket.Service{
			URL:      cmp.Or(local.Endpoint, "https://storage.googleapis.com") + "/" + at.Name + "/" + at.Path,
			IfAbsent: http.Header{"X-Goog-If-Generation-Match": {"0"}},
			Absent:   "NoSuchKey", Permissions: "the role Storage Object User on the bucket, and an access scope that allows writing",
			Sign: func(r *http.Request, _ []byte) error { return cloud.Authorize(r, tokens) },
		}, err
	})
}
