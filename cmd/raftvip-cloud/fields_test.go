//go:build nightly

package main

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

// sdkFile reads a file of a provider's Go client, in the version that the fakes are tested with.
// Compiling these clients takes minutes.
func sdkFile(t *testing.T, module, file string) string {
	out, err := exec.Command("go", "-C", "../../internal/testutil/cloudfake/sdk", "mod", "download", "-json", module).Output()
	var found struct{ Dir string }
	testutil.Must(t, cmp.Or(err, json.Unmarshal(out, &found)))
	text, err := os.ReadFile(filepath.Join(found.Dir, file))
	testutil.Must(t, err)
	return string(text)
}

// TestRequestFieldsMatchTheProvidersSDKs: each field that a driver writes is spelled as in the provider's types.
func TestRequestFieldsMatchTheProvidersSDKs(t *testing.T) {
	lb1 := cloudfake.Machine{Name: "lb1", Address: netip.MustParseAddr("10.0.0.1")}
	own, shared := cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"), lb1), cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"), lb1)
	shared.Host = "host"
	declared := func(source, pattern string) string {
		return strings.Join(regexp.MustCompile(`(?ms)^`+pattern+`.*?^}`).FindAllString(source, -1), "")
	}
	google := declared(sdkFile(t, "google.golang.org/api", "compute/v1/compute-gen.go"), `type (Route|NetworkInterface|AliasIpRange) struct`)
	microsoft := declared(sdkFile(t, "github.com/Azure/azure-sdk-for-go/sdk/resourcemanager/network/armnetwork/v8", "models_serde.go"),
		`func \(\w (Route|Interface|InterfaceIPConfiguration)(PropertiesFormat)?\) MarshalJSON`) + `"owner"` // the fake's tag
	for _, tt := range []struct {
		driver, types string
		fake          http.Handler
		words         string
	}{
		{"azure", microsoft, cloudfake.NewAzure(lb1), "nic_ip public web"},
		{"azure", microsoft, cloudfake.NewAzure(lb1), "route t"},
		{"gcp", google, own, "alias_ip vips"},
		{"gcp", google, own, "route default tag private"},
		{"gcp", google, shared, "route default"},
	} {
		at := cloudtest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var body strings.Builder
			r.Body = io.NopCloser(io.TeeReader(r.Body, &body))
			tt.fake.ServeHTTP(w, r)
			for _, field := range regexp.MustCompile(`("\w+)":`).FindAllStringSubmatch(body.String(), -1) {
				if !strings.Contains(tt.types, field[1]+`"`) && !strings.Contains(tt.types, field[1]+",") {
					t.Errorf("%s %s: the provider has no field %s", tt.driver, tt.words, field[0])
				}
			}
		}))
		n := cloudtest.Start(t, providers[tt.driver], message.Cloud{Endpoint: at, Metadata: at + "/machine/lb1"})
		n.Takes(1, cloudtest.Address("10.9.0.50", strings.Fields(tt.words)...))
	}
}
