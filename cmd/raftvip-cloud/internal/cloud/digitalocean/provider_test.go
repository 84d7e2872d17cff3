package digitalocean_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/digitalocean"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func TestMeetsTheProviderContract(t *testing.T) {
	for _, a := range []string{"198.51.100.7", "2001:db8::7"} {
		t.Run(a, cloudtest.Contract{
			Maker: cloud.Maker{New: digitalocean.New},
			New: func() cloudtest.World {
				return cloudfake.NewDigitalOcean("198.51.100.7", "198.51.100.8", "2001:db8::7")
			},
			Address: message.Address{Address: netip.MustParseAddr(a), Words: []string{"reserved_ip"}},
			Self:    "1", Next: "2", Slow: true, Tells: true,
			Settings: func(url, machine string) message.Cloud {
				return message.Cloud{Endpoint: url, Metadata: url + "/machine/" + machine, Credentials: "token\n"}
			},
		}.Check)
	}
}

func TestOneReservedIPOfAFamily(t *testing.T) {
	for _, pair := range [][2]string{{"198.51.100.7", "198.51.100.8"}, {"2001:db8::7", "2001:db8::8"}} {
		at := cloudtest.Serve(t, cloudfake.NewDigitalOcean(pair[:]...))
		n := cloudtest.Start(t, cloud.Maker{New: digitalocean.New}, cloudtest.WithFile(t, message.Cloud{Endpoint: at, Metadata: at + "/machine/1", Credentials: "token"}))
		first, second := cloudtest.Address(pair[0], "reserved_ip"), cloudtest.Address(pair[1], "reserved_ip")
		n.Refuses(message.Config, "only one", first, second)
		n.Overflows("only one", first, second)
		n.Takes(1, first)
		n.Ready("", first)
		n.Refuses(message.Config, pair[0], second)
	}
}

// The action cannot be polled, so the driver sees only that the address is locked for a while.
func TestLockedAddressIsRetried(t *testing.T) {
	f := cloudfake.NewDigitalOcean("198.51.100.7")
	f.Set(cloudfake.Faults{Steps: 3})
	at := cloudtest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v2/actions/") {
			http.NotFound(w, r)
			return
		}
		if r.Method == http.MethodGet { // time passes
			f.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v2/actions/1", nil))
		}
		f.ServeHTTP(w, r)
	}))
	n := cloudtest.Start(t, cloud.Maker{New: digitalocean.New}, cloudtest.WithFile(t, message.Cloud{Endpoint: at, Metadata: at + "/machine/1", Credentials: "token"}))
	n.Takes(1, cloudtest.Address("198.51.100.7", "reserved_ip"))
	cloudtest.Holds(t, f, "1", "198.51.100.7")
}
