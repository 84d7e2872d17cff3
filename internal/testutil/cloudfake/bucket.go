package cloudfake

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// BucketToken is the token that the metadata service of a Bucket hands out.
const BucketToken = "token-of-the-role"

// A Bucket imitates the object store and the metadata service of one provider. Its only bucket or
// container is "pair".
type Bucket struct {
	// Kind is "s3", "azure" or "gcs".
	Kind string
	// Locked turns on Object Lock, with which S3's PutObject needs a checksum.
	Locked bool

	mu      sync.Mutex
	objects map[string][]byte
}

// ServeHTTP implements http.Handler.
func (b *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case path == "/metadata/identity/oauth2/token" && r.Header.Get("Metadata") == "true" && r.FormValue("resource") == "https://storage.azure.com/",
		path == "/computeMetadata/v1/instance/service-accounts/default/token" && r.Header.Get("Metadata-Flavor") == "Google":
		fmt.Fprintf(w, `{"access_token": %q, "expires_in": 3600}`, BucketToken)
	case path == "/latest/api/token":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "session")
	case path == "/latest/dynamic/instance-identity/document":
		fmt.Fprint(w, `{"region": "eu-west-1"}`)
	case path == "/latest/meta-data/iam/security-credentials/":
		fmt.Fprint(w, "lb")
	case path == "/latest/meta-data/iam/security-credentials/lb":
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "key", "Token": %q, "Expiration": %q}`,
			BucketToken, time.Now().Add(time.Hour).Format(time.RFC3339))
	default:
		if status, code := b.object(w, r); code != "" {
			w.WriteHeader(status)
			// Azure begins with a byte order mark, and S3 repeats the token of a refused request.
			fmt.Fprintf(w, "\ufeff"+`<?xml version="1.0" encoding="utf-8"?><Error><Code>%s</Code><Message>%s</Message></Error>`, code, BucketToken)
		}
	}
}

// object answers a request for an object, or returns the error to answer with.
func (b *Bucket) object(w http.ResponseWriter, r *http.Request) (status int, code string) {
	authorized := r.Header.Get("Authorization") == "Bearer "+BucketToken
	conditional := r.Header.Get("If-None-Match") == "*"
	noBucket, noObject := "NoSuchBucket", "NoSuchKey"
	switch b.Kind {
	case "s3":
		authorized = r.Header.Get("X-Amz-Security-Token") == BucketToken && strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/")
	case "gcs":
		conditional = r.Header.Get("X-Goog-If-Generation-Match") == "0"
	case "azure":
		noBucket, noObject = "ContainerNotFound", "BlobNotFound"
		if r.Header.Get("X-Ms-Version") < "2017-11-09" || r.Method == http.MethodPut && r.Header.Get("X-Ms-Blob-Type") == "" {
			return http.StatusBadRequest, "MissingRequiredHeader"
		}
	}
	body, err := io.ReadAll(r.Body)
	sum := md5.Sum(body)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch content, exists := b.objects[r.URL.Path]; {
	case err != nil:
		return http.StatusBadRequest, "IncompleteBody"
	case !authorized:
		return http.StatusForbidden, "AccessDenied"
	case !strings.HasPrefix(r.URL.Path, "/pair/"):
		return http.StatusNotFound, noBucket
	case r.Method == http.MethodGet && !exists:
		return http.StatusNotFound, noObject
	case r.Method == http.MethodGet:
		w.Write(content)
	case b.Locked && r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]):
		return http.StatusBadRequest, "InvalidRequest"
	case exists && conditional && b.Kind == "azure":
		return http.StatusConflict, "BlobAlreadyExists"
	case exists && conditional:
		return http.StatusPreconditionFailed, "PreconditionFailed"
	default:
		if b.objects == nil {
			b.objects = make(map[string][]byte)
		}
		if b.objects[r.URL.Path] = body; b.Kind == "azure" {
			w.WriteHeader(http.StatusCreated)
		}
	}
	return 0, ""
}
