package openstack_test

import (
	"fmt"
	"testing"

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

func TestContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"floating IP": {Address: cloudtest.Address("198.51.100.7", "floating_ip"), Next: "b", Swaps: true},
		"pair":        {Address: cloudtest.Address("10.0.0.50", "allowed_address_pair")},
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
	n.Takes(1, first)
	n.Ready("", first)
	n.Refuses(message.Config, "198.51.100.7", second)

	var pairs []message.Address
	for i := range 11 {
		pairs = append(pairs, cloudtest.Address(fmt.Sprint("10.0.0.", 50+i), "allowed_address_pair"))
	}
	n.Ready("", pairs[:10]...)
	n.Ready("max_allowed_address_pair", pairs...)
	f.Set(cloudfake.Faults{Forbid: "update_port:allowed_address_pairs"})
	n.Refuses(message.Auth, "disallowed by policy", pairs[0])
}
