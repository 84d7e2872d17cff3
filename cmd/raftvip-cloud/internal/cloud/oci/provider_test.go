package oci_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/oci"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func TestMeetsTheProviderContract(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600); err != nil {
		t.Fatal(err)
	}
	withFile := fmt.Sprintf("[DEFAULT]\nuser=ocid1.user.1\ntenancy=ocid1.tenancy.1\nfingerprint=20:3b\nregion=eu-frankfurt-1\nkey_file=%s\n", file)
	for name, credentials := range map[string]string{"a file": withFile, "the role of the instance": ""} {
		t.Run(name, cloudtest.Contract{
			Maker:   cloud.Maker{New: oci.New, Reads: oci.Reads},
			New:     func() cloudtest.World { return cloudfake.NewOCI("10.0.0.50", "10.0.0.51") },
			Address: message.Address{Address: netip.MustParseAddr("10.0.0.50"), Words: []string{"private_ip"}},
			Self:    "a", Next: "b", Swaps: true, Tells: true,
			Settings: func(url, machine string) message.Cloud {
				t.Setenv("OCI_SDK_AUTH_CLIENT_REGION_URL", url) // the library's own, for where tokens are
				return message.Cloud{Endpoint: url, Metadata: url + "/machine/" + machine, Credentials: credentials}
			},
		}.Check)
	}
}

func TestPreflightCannotMove(t *testing.T) {
	f := cloudfake.NewOCI("10.0.0.50")
	at := cloudtest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("If-Match") // this server ignores a malformed version
		f.ServeHTTP(w, r)
	}))
	t.Setenv("OCI_SDK_AUTH_CLIENT_REGION_URL", at)
	n := cloudtest.Start(t, cloud.Maker{New: oci.New, Reads: oci.Reads}, message.Cloud{Endpoint: at, Metadata: at + "/machine/a"})
	n.Ready("", cloudtest.Address("10.0.0.50", "private_ip"))
	cloudtest.Holds(t, f, "c", "10.0.0.50")
	n.Refuses(message.Config, "primary address", cloudtest.Address("10.0.0.3", "private_ip"))
}

func TestAddressLimitsCountAllInstances(t *testing.T) {
	at := cloudtest.Serve(t, cloudfake.NewOCI("10.0.0.50", "10.0.0.51"))
	t.Setenv("OCI_SDK_AUTH_CLIENT_REGION_URL", at)
	n := cloudtest.Start(t, cloud.Maker{New: oci.New, Reads: oci.Reads}, message.Cloud{Endpoint: at, Metadata: at + "/machine/a"})
	n.Takes(1, cloudtest.Address("10.0.0.51", "private_ip"))
	n.Overflows("allows 64", cloudtest.Address("10.0.0.50", "private_ip"), cloudtest.Addresses("10.0.0.100", 63, "private_ip")...)
}

func TestReportsADeletedAddress(t *testing.T) {
	at := cloudtest.Serve(t, cloudfake.NewOCI())
	t.Setenv("OCI_SDK_AUTH_CLIENT_REGION_URL", at)
	n := cloudtest.Start(t, cloud.Maker{New: oci.New, Reads: oci.Reads}, message.Cloud{Endpoint: at, Metadata: at + "/machine/a"})
	address := cloudtest.Address("10.0.0.50", "private_ip")
	for _, a := range []message.Answer{n.Ask(message.Observe, address), n.Own(1, address)} {
		if a.OK || !a.Error.Deleted {
			t.Errorf("the error is %#v", a.Error)
		}
	}
	n.Refuses(message.Config, "--vnic-id a --ip-address 10.0.0.50", address)
	n.Refuses(message.Config, "reserved public IP", address)
}

func startAt(t *testing.T, f *cloudfake.OCI) *cloudtest.Node {
	at := cloudtest.Serve(t, f)
	t.Setenv("OCI_SDK_AUTH_CLIENT_REGION_URL", at)
	return cloudtest.Start(t, cloud.Maker{New: oci.New, Reads: oci.Reads}, message.Cloud{Endpoint: at, Metadata: at + "/machine/a"})
}

func TestReadsAllPagesOfAList(t *testing.T) {
	f := cloudfake.NewOCI("10.0.0.50", "10.0.0.51", "10.0.0.52")
	f.EmptyPages = 2
	n := startAt(t, f)
	n.Takes(1, cloudtest.Addresses("10.0.0.51", 2, "private_ip")...)
	cloudtest.Holds(t, f, "a", "10.0.0.51", "10.0.0.52")
	n.Overflows("allows 64", cloudtest.Address("10.0.0.50", "private_ip"), cloudtest.Addresses("10.0.0.100", 62, "private_ip")...)
	n.Refuses(message.Config, "no such address", cloudtest.Address("10.0.0.60", "private_ip"))
}

func TestEndlessListIsNoDeletedAddress(t *testing.T) {
	f := cloudfake.NewOCI("10.0.0.50")
	f.EmptyPages = 1000
	if a := startAt(t, f).Ask(message.Observe, cloudtest.Address("10.0.0.50", "private_ip")); a.OK || a.Error.Deleted || a.Error.Class != message.Retryable {
		t.Errorf("Observe gives %#v, want an error that is retried", a.Error)
	}
}

func TestTakesAReservedAddressThatHasNoVNIC(t *testing.T) {
	f, address := cloudfake.NewOCI("10.0.0.50"), cloudtest.Address("10.0.0.50", "private_ip")
	f.Detach("10.0.0.50")
	n := startAt(t, f)
	n.Sees(false, address)
	n.Takes(1, address)
	cloudtest.Holds(t, f, "a", "10.0.0.50")
}
