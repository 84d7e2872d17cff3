package main

import (
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "register" { // a register.Client has started this program
		main()
	}
	os.Exit(m.Run())
}

func TestRegistersInAzureAndGCS(t *testing.T) {
	self, err := os.Executable()
	testutil.Must(t, err)
	for kind, account := range map[string]string{"azure": "azure://account/", "gcs": "gcs://"} {
		t.Run(kind, func(t *testing.T) {
			server := httptest.NewServer(&cloudfake.Bucket{Kind: kind})
			t.Cleanup(server.Close)
			client := func(path string) *register.Client {
				return registertest.Start(t, account+path, register.Local{Driver: self, Endpoint: server.URL, Metadata: server.URL})
			}
			registertest.Conformance(t, client("pair/lb"), client("pair/lb"), 5)
			if said := registertest.WantError(t, client("other"), "create the bucket or container"); strings.Contains(said, cloudfake.BucketToken) {
				t.Errorf("the error shows the token: %s", said)
			}
		})
	}
}
