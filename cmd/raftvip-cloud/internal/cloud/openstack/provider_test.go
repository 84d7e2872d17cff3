package openstack_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/openstack"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

const cloudsYAML = `
clouds:
  openstack:
    auth_type: v3applicationcredential
    auth: {auth_url: %s/identity/, application_credential_id: "1", application_credential_secret: secret}
    region_name: one
`

func TestMeetsTheProviderContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"floating IP": {Address: cloudtest.Address("198.51.100.7", "floating_ip"), Next: "b", Swaps: true},
		"pair":        {Address: cloudtest.Address("10.0.0.50", "allowed_address_pair"), Fresh: true},
	} {
		c.Maker = cloud.Maker{New: openstack.New, Reads: openstack.Reads}
		c.New = func() cloudtest.World {
			return cloudfake.NewOpenStack([]string{"198.51.100.7", "198.51.100.8"}, "10.0.0.60", "10.0.1.0/24")
		}
		c.Settings = func(url, machine string) message.Cloud {
			return message.Cloud{Metadata: url + "/machine/" + machine, Credentials: fmt.Sprintf(cloudsYAML, url)}
		}
		c.Self = "a"
		t.Run(name, c.Check)
	}
}

func TestPreflight(t *testing.T) {
	f := cloudfake.NewOpenStack([]string{"198.51.100.7", "198.51.100.8"})
	at := cloudtest.Serve(t, f)
	n := cloudtest.Start(t, cloud.Maker{New: openstack.New, Reads: openstack.Reads},
		cloudtest.WithFile(t, message.Cloud{Metadata: at + "/machine/a", Credentials: fmt.Sprintf(cloudsYAML, at)}))
	first, second := cloudtest.Address("198.51.100.7", "floating_ip"), cloudtest.Address("198.51.100.8", "floating_ip")
	n.Refuses(message.Config, "only one", first, second)
	n.Overflows("only one", first, second)
	n.Takes(1, first)
	n.Ready("", first)
	n.Refuses(message.Config, "198.51.100.7", second)

	var pairs []message.Address
	for i := range 11 {
		pairs = append(pairs, cloudtest.Address(fmt.Sprint("10.0.0.", 50+i), "allowed_address_pair"))
	}
	n.Ready("", pairs[:10]...)
	n.Refuses(message.Config, "max_allowed_address_pair", pairs...)
	n.Overflows("max_allowed_address_pair", pairs[0], pairs[1:]...)
	f.Set(cloudfake.Faults{Forbid: "update_floatingip"})
	n.Refuses(message.Auth, "disallowed by policy", first)
	f.Set(cloudfake.Faults{Forbid: "update_port:allowed_address_pairs"})
	n.Refuses(message.Auth, "disallowed by policy", pairs[0])
}

// Instances that come to a node together write the same list of pairs.
func TestConcurrentMovesKeepAllAllowedAddressPairs(t *testing.T) {
	f := cloudfake.NewOpenStack(nil)
	f.Set(cloudfake.Faults{Latency: 10 * time.Millisecond})
	at := cloudtest.Serve(t, f)
	p, err := openstack.New(t.Context(), cloudtest.WithFile(t, message.Cloud{Metadata: at + "/machine/a", Credentials: fmt.Sprintf(cloudsYAML, at)}), http.DefaultClient)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	for _, a := range cloudtest.Addresses("10.0.0.50", 3, "allowed_address_pair") {
		running.Go(func() {
			if _, err := p.Ensure(t.Context(), []message.Address{a}); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	cloudtest.Holds(t, f, "a", "10.0.0.50", "10.0.0.51", "10.0.0.52")
}

func TestCloudWithoutAuthSectionIsAnError(t *testing.T) {
	for _, text := range []string{
		"clouds:\n  openstack:\n    auth:\n    auth_url: https://identity.example.net/v3\n",
		"clouds:\n  openstack:\n    region_name: one\n",
		"clouds:\n  openstack:\n",
	} {
		_, err := openstack.New(t.Context(), cloudtest.WithFile(t, message.Cloud{Credentials: text}), http.DefaultClient)
		if !cloud.Is(err, message.Config) || !strings.Contains(err.Error(), "no auth section") {
			t.Errorf("New with %q: got %v, want an error about the auth section", text, err)
		}
	}
}
