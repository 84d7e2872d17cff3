package main

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

// private writes a file of mode 0600.
func private(t *testing.T, text string) string {
	return testutil.WriteFile(t, t.TempDir()+"/private", text, 0o600)
}

func accessKey(secret string) string {
	return "[default]\naws_access_key_id = lb\naws_secret_access_key = " + secret + "\n"
}

// A fakeS3 is a bucket behind TLS, with the settings of a node that has a role.
type fakeS3 struct {
	*httptest.Server
	local                 register.Local
	connections, requests atomic.Int32
	// failures is the number of requests that still get status 503.
	failures atomic.Int32
	// next replaces the bucket for one request.
	next chan http.HandlerFunc
}

func newFakeS3(t *testing.T) *fakeS3 {
	f, bucket := &fakeS3{next: make(chan http.HandlerFunc, 1)}, &cloudfake.Bucket{Kind: "s3", Locked: true}
	f.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.requests.Add(1)
		if f.failures.Add(-1) >= 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		if r.Method == http.MethodPut && len(f.next) > 0 {
			(<-f.next)(w, r)
			return
		}
		bucket.ServeHTTP(w, r)
	}))
	f.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			f.connections.Add(1)
		}
	}
	f.StartTLS()
	t.Cleanup(f.Close)
	metadata := httptest.NewServer(bucket)
	t.Cleanup(metadata.Close)
	ca := private(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: f.Certificate().Raw})))
	f.local = register.Local{Driver: self(t), CA: ca, Endpoint: f.URL, Metadata: metadata.URL}
	return f
}

func TestS3WithRole(t *testing.T) {
	f := newFakeS3(t)
	a := registertest.Start(t, "s3://pair", f.local)
	testutil.Eventually(t, "two connections", func() bool { return f.connections.Load() == 2 })
	if n := f.requests.Load(); n != 0 {
		t.Errorf("an idle driver has sent %d requests", n)
	}
	registertest.Conformance(t, a, registertest.Start(t, "s3://pair?endpoint="+f.URL, f.local), 5)
	f.CloseClientConnections()
	registertest.WantValue(t, a, "absent", "")
}

func TestS3KeepsTokensFromOtherHosts(t *testing.T) {
	f := newFakeS3(t)
	f.local.Endpoint = ""
	for _, f.local.Credentials = range []string{"", private(t, accessKey("key")+"aws_session_token = token\n")} {
		registertest.WantError(t, registertest.Start(t, "s3://pair?endpoint="+f.URL, f.local), "no permanent access key")
	}
	if n := f.connections.Load(); n != 0 {
		t.Errorf("the host got %d connections", n)
	}
}

func TestS3RefusedWrites(t *testing.T) {
	f := newFakeS3(t)
	c := registertest.Start(t, "s3://pair", f.local)
	f.next <- func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusConflict) }
	registertest.WantCreate(t, c, "rival-failed", "lb1", true)
	for want, answer := range map[string]http.HandlerFunc{
		"307": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, f.local.Metadata+r.URL.Path, http.StatusTemporaryRedirect)
		},
		"507":        func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInsufficientStorage) },
		"request to": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		f.next <- answer
		if _, err := c.Create(t.Context(), "cell", "lb1"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
		registertest.WantValue(t, c, "cell", "")
	}
}

func TestS3RepeatsRequestsAfterPassingErrors(t *testing.T) {
	f := newFakeS3(t)
	c := registertest.Start(t, "s3://pair", f.local)
	f.failures.Store(2)
	registertest.WantCreate(t, c, "cell", "lb1", true)
	f.failures.Store(2)
	registertest.WantValue(t, c, "cell", "lb1")
	f.failures.Store(100)
	registertest.WantError(t, c, "503")
}

func TestS3ErrorsNameTheFix(t *testing.T) {
	f := newFakeS3(t)
	for _, tt := range []struct{ location, credentials, ca, want string }{
		{"s3://other", "", f.local.CA, "NoSuchBucket; create the bucket"},
		{"s3://pair", "", "", "with ca in the register block"},
		{"s3://pair", private(t, accessKey(cloudfake.BucketToken)), f.local.CA, "s3:ListBucket, and with SSE-KMS"},
		{"s3://pair", private(t, cloudfake.BucketToken), f.local.CA, "must have a section [default]"},
	} {
		local := f.local
		local.Credentials, local.CA = tt.credentials, tt.ca
		if said := registertest.WantError(t, registertest.Start(t, tt.location, local), tt.want); strings.Contains(said, cloudfake.BucketToken) {
			t.Errorf("the error shows a secret: %s", said)
		}
	}
}
